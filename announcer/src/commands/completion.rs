//! `kube-vip completion bash|zsh|fish`: shell completion scripts, generated from the option tables that the parser
//! uses.

use crate::commands::{COMMANDS, Command};
use types::settings::{Setting, ValueKind};

/// Supported shells.
pub(crate) const SHELLS: &[&str] = &["bash", "zsh", "fish"];

/// Returns the completion script for the shell that `arguments` names.
///
/// # Errors
/// No or an unknown shell is named; the message lists the supported ones.
pub fn script(arguments: &[String]) -> Result<String, String> {
    match arguments {
        [shell] if shell == "bash" => Ok(bash()),
        [shell] if shell == "zsh" => Ok(zsh()),
        [shell] if shell == "fish" => Ok(fish()),
        _ => Err(format!("completion: a shell is required: {}", SHELLS.join(", "))),
    }
}

fn flags(command: &Command) -> impl Iterator<Item = Setting> {
    (command.options)().into_iter().filter(|setting| !setting.flag.is_empty())
}

fn bash() -> String {
    let names: Vec<_> = COMMANDS.iter().map(|command| command.name).collect();
    let cases = COMMANDS.iter().fold(String::new(), |mut cases, command| {
        let flags: Vec<_> = flags(command).map(|setting| format!("--{}", setting.flag)).collect();
        if !command.kinds.is_empty() {
            let values = command.kinds.join(" ");
            cases.push_str(&format!("  2:{}) choices='{values}' ;;\n", command.name));
        }
        cases.push_str(&format!("  *:{}) choices='{}' ;;\n", command.name, flags.join(" ")));
        cases
    });
    format!(
        "# bash completion of kube-vip: source <(kube-vip completion bash)
_kube_vip() {{
  local choices=''
  case $COMP_CWORD:${{COMP_WORDS[1]}} in
  1:*) choices='{}' ;;
{cases}  esac
  mapfile -t COMPREPLY < <(compgen -W \"$choices\" -- \"${{COMP_WORDS[COMP_CWORD]}}\")
}}
complete -o default -F _kube_vip kube-vip
",
        names.join(" ")
    )
}

fn zsh() -> String {
    let choice = |name: &str, about: &str| {
        let about = about.replace('\'', "'\\''").replace(':', "\\:");
        format!("'{name}:{about}'")
    };
    let names: Vec<_> =
        COMMANDS.iter().map(|command| choice(command.name, command.about)).collect();
    let cases = COMMANDS.iter().fold(String::new(), |mut cases, command| {
        let flags =
            flags(command).map(|setting| choice(&format!("--{}", setting.flag), setting.help));
        let flags: Vec<_> = flags.collect();
        if !command.kinds.is_empty() {
            let values = command.kinds.join(" ");
            cases.push_str(&format!("    (3:{}) choices=({values}) ;;\n", command.name));
        }
        cases.push_str(&format!("    (*:{}) choices=({}) ;;\n", command.name, flags.join(" ")));
        cases
    });
    format!(
        "#compdef kube-vip
# zsh completion of kube-vip: source <(kube-vip completion zsh)
_kube_vip() {{
  local -a choices
  case \"$CURRENT:${{words[2]}}\" in
    (2:*) choices=({}) ;;
{cases}  esac
  _describe -o kube-vip choices || _files
}}
compdef _kube_vip kube-vip
",
        names.join(" ")
    )
}

fn fish() -> String {
    let quoted = |text: &str| format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"));
    let mut text = "# fish completion of kube-vip: kube-vip completion fish | source\n".to_owned();
    for command in COMMANDS {
        let (name, about) = (command.name, quoted(command.about));
        text.push_str(&format!(
            "complete -c kube-vip -n __fish_use_subcommand -f -a {name} -d {about}\n"
        ));
        let after = format!("complete -c kube-vip -n '__fish_seen_subcommand_from {name}'");
        if !command.kinds.is_empty() {
            text.push_str(&format!("{after} -f -a {}\n", quoted(&command.kinds.join(" "))));
        }
        for setting in flags(command) {
            let value = if setting.kind == ValueKind::Bool { "" } else { " -r" };
            let (flag, help) = (setting.flag, quoted(setting.help));
            text.push_str(&format!("{after} -l {flag}{value} -d {help}\n"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options::SETTINGS;

    fn script(shell: &str) -> String {
        super::script(&[shell.to_owned()]).unwrap()
    }

    /// Returns what bash completes the last word of `command_line` to.
    fn completions(command_line: &[&str]) -> Vec<String> {
        let subcommands = command_line.join("' '");
        let last = command_line.len() - 1;
        let script = format!(
            "{}COMP_WORDS=('{subcommands}'); COMP_CWORD={last}; _kube_vip; echo \"${{COMPREPLY[@]}}\"",
            script("bash")
        );
        let output =
            std::process::Command::new("bash").args(["--norc", "-c", &script]).output().unwrap();
        let output_text = String::from_utf8(output.stdout).unwrap();
        output_text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn bash_offers_commands_kinds_and_flags() {
        assert_eq!(completions(&["kube-vip", "man"]), ["manager", "manifest"]);
        assert_eq!(completions(&["kube-vip", "manifest", ""]), ["pod", "daemonset", "rbac"]);
        assert_eq!(completions(&["kube-vip", "manifest", "pod", "--imag"]), ["--image"]);
        assert_eq!(completions(&["kube-vip", "manager", "--imag"]), [""; 0]);
        assert_eq!(completions(&["kube-vip", "manager", "--helloP"]), ["--helloPort"]);
    }

    #[test]
    fn completion_has_every_flag_in_every_shell() {
        for shell in SHELLS {
            let text = script(shell);
            let dashes = if *shell == "fish" { "-l " } else { "--" };
            for setting in SETTINGS.iter().filter(|setting| !setting.flag.is_empty()) {
                let flag = format!("{dashes}{}", setting.flag);
                assert!(text.contains(&flag), "{shell}: {flag}");
            }
        }
        assert!(super::script(&["csh".to_owned()]).is_err());
        assert!(super::script(&[]).is_err());
    }
}
