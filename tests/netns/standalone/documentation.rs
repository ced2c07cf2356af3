//! docs/guides/standalone.md, with another folder for /etc/kube-vip.

use anyhow::{Context, Result, ensure};
use tests::documents::commands;
use tests::local::{binary, root};
use tests::process::run;
use tests::scratch::ScratchFolder;
use tokio::process::Command;

const PAGE: &str = "docs/guides/standalone.md";

#[tokio::test]
async fn guide_config_is_generated_and_checked_as_documented() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let moved = |text: &str| text.replace("/etc/kube-vip", &folder.path().to_string_lossy());
    let path = format!("{}:/usr/bin:/bin", binary("kube-vip")?.with_file_name("").display());
    let typed = async |part: &str| {
        let found = commands(PAGE)?
            .into_iter()
            .find(|command| command.text.contains(part))
            .context(part.to_owned())?;
        let mut bash = Command::new("bash");
        bash.env("PATH", &path).args(["-euo", "pipefail", "-c", &moved(&found.text)]);
        let ended = run(bash).await?;
        ensure!(ended.status.success(), "{part}: {ended:?}");
        Ok(ended)
    };
    typed("sample config").await?;
    ensure!(typed("--dry-run").await?.stderr.contains("in the clear"));
    let page = std::fs::read_to_string(root().join(PAGE))?;
    let file = page.split("```").find_map(|block| block.strip_prefix("yaml")).context("no file")?;
    std::fs::write(folder.join("config.yaml"), moved(file))?;
    typed("urandom").await?;
    assert_eq!(typed("--dry-run").await?.stderr, "");
    Ok(())
}
