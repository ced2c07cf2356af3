//! The address of a Service in a subnet in which the nodes have none.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, wait};
use tests::l2_cluster::BareSegment;
use tests::process::output;
use tests::segment::reachability::Reach;

#[tokio::test]
async fn vip_subnet_gives_the_owner_a_route_to_its_clients() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let mut command = segment.on("client", "ip");
    command.args(["address", "add", "198.19.7.250/24", "dev", "eth0"]);
    output(command).await?;
    segment.start_announcers(&[("vip_subnet", "24,64")])?;
    let vips = ["198.19.7.100".parse()?, "fd98:19:7::100".parse()?];
    segment.expose("web", &vips, segment.nodes()).await?;
    Reach::ping(&segment, vips[0])?.first_answer(SOON).await?;
    wait::answer("routes that end with their VIPs", SOON, || async {
        let mut command = segment.on("n1", "ip");
        command.args(["-6", "route", "show", "fd98:19:7::/64"]);
        let route = output(command).await?;
        ensure!(route.contains("dev eth0") && route.contains("expires"), "{route}");
        let mut command = segment.on("n1", "ip");
        command.args(["route", "show", "198.19.7.0/24"]);
        let route = output(command).await?;
        ensure!(route.contains("src 198.19.7.100"), "{route}");
        Ok(())
    })
    .await
}
