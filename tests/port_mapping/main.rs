//! PCP, NAT-PMP and UPnP.
