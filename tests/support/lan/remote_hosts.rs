//! Hosts behind the router of a segment, each on a cable of its own.

use super::Lan;
use crate::process::{output, put_back};
use anyhow::Result;

/// Such a host; it goes with this value.
#[derive(Debug)]
pub struct Beyond {
    namespace: String,
}

impl Beyond {
    /// Makes `host`, the `number`-th one: it has 198.19.NUMBER.2 and fd98:19:NUMBER::2, and the router's end of the cable the 1 instead
    /// of the 2.
    ///
    /// # Errors
    /// There is such a host already, or this is not root.
    pub async fn make(lan: &Lan, host: &str, number: u8) -> Result<Self> {
        let namespace = lan.namespace(host);
        // Noted first: whatever goes wrong from here on, it is removed.
        let made = Self { namespace: namespace.clone() };
        lan.add_namespace(host).await?;
        let near = format!(
            "link add to-{host} type veth peer name eth0 netns {namespace}\n\
             addr add 198.19.{number}.1/24 dev to-{host}\n\
             addr add fd98:19:{number}::1/64 dev to-{host} nodad\n\
             link set to-{host} up\n"
        );
        lan.ip("router", &near).await?;
        let far = format!(
            "addr add 198.19.{number}.2/24 dev eth0\n\
             addr add fd98:19:{number}::2/64 dev eth0 nodad\n\
             link set eth0 up\n\
             route add default via 198.19.{number}.1\n\
             route add ::/0 via fd98:19:{number}::1\n"
        );
        lan.ip(host, &far).await?;
        let mut forwards = lan.on("router", "sysctl");
        forwards.args(["-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]);
        output(forwards).await?;
        Ok(made)
    }
}

impl Drop for Beyond {
    fn drop(&mut self) {
        put_back("ip", &["netns", "delete", &self.namespace]);
    }
}
