//! What the tests, the demo and the benchmark stand on: the test cluster, its segment, and faults on purpose.
//!
//! ```text
//!  cluster        objects in the test cluster's API server, and waiting  process     other programs, run or kept running
//!  segment        what a client host sees and reaches           local       our two programs as processes of this machine
//!  lan            hosts, cables, and frames that are lost       routers     FRR, BIRD and GoBGP, and the routes they learned
//!  failover       faults of an owner, judged by clients         api_server  an API server without a cluster around it
//!  l2_cluster     announcers on a segment without a kubelet     api_proxy   an API server that fails when asked to
//!  control_planes three of them behind a VIP                    audit       what was asked of the API server
//!  provider_ha    two cloud providers, killed and paused        invariants  what must hold whatever happens
//!  peers          hosts outside a cluster, and their backends cloud_api   the double of a cloud's API behind HTTP
//!  documents      what people are told to type                  footprint   memory and time that a program takes
//! ```
//!
//! Nothing in here sleeps where something can be awaited, and nothing tries twice to make a test pass.

pub mod api_proxy;
pub mod api_server;
pub mod audit;
pub mod cloud_api;
pub mod cluster;
pub mod control_planes;
pub mod demo_output;
pub mod dhcp_servers;
pub mod documents;
pub mod dsr;
pub mod e2e_hosts;
pub mod egress;
pub mod failover;
pub mod footprint;
pub mod help;
pub mod home_router;
pub mod invariants;
pub mod ipv6_router;
pub mod keepalived;
pub mod kernels;
pub mod kubelet;
pub mod l2_cluster;
pub mod lan;
pub mod local;
pub mod lost_nodes;
pub mod netns;
pub mod network_scenario;
pub mod node_process;
pub mod peers;
pub mod process;
pub mod provider_ha;
pub mod released;
pub mod routed_segment;
pub mod routers;
pub mod scratch;
pub mod segment;
pub mod service_timeline;
pub mod speaker;
pub mod stats;
pub mod traefik;
pub mod wait;
pub mod waited;
