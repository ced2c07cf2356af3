use crate::model::interface::*;

#[test]
fn an_interface_has_a_name_that_linux_gives() {
    for text in ["eth0", "enp0s31f6", "br-lan", "eth0.100", "x", "fifteen-letters"] {
        assert_eq!(text.parse(), Ok(InterfaceName(text.to_owned())));
    }
    for text in ["", "--arp", "eth0,eth1", "sixteen--letters", "a/b", "a b", "eth0:1", ".", ".."] {
        assert!(text.parse::<InterfaceName>().is_err(), "{text}");
    }
}
