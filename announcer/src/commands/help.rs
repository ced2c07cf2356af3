//! The help of `kube-vip` and of each of its commands.

use crate::commands::{sample, status};
use crate::config::flags::{
    DAEMON_FLAGS, DOCTOR_FLAGS, IMAGE, IN_CLUSTER, JOIN_KUBECONFIG, ROLE, ROLE_BINDING, TAINT,
};
use crate::config::{control_plane, process, services};
use announcer_core::{
    balancer, bgp, cloud, dhcp, dns, dsr, egress, election, forwarding, health, leases, lost_nodes,
    pool_networks, port_filter, port_mapping, raft, vip,
};
use types::help::{Example, OptionGroup, Page};
use types::settings::Setting;

/// The help of the program, with the pages of all commands.
pub const PROGRAM: Page = Page {
    name: "kube-vip",
    summary: "kube-vip provides virtual IPs (VIPs) for the Kubernetes control plane and LoadBalancer Services",
    description: &[
        "It announces each VIP by ARP, NDP or BGP, or assigns it as a floating IP in a cloud, and \
         moves it when a node fails. It also runs on hosts without Kubernetes.",
    ],
    usage: &["kube-vip COMMAND [OPTIONS]"],
    commands: &[
        MANAGER, START, STATUS, BGP, DOCTOR, MANIFEST, KUBEADM, SAMPLE, COMPLETION, VERSION, HELP,
    ],
    examples: &[POD_EXAMPLE, DAEMONSET_EXAMPLE, STATUS_EXAMPLE],
    notes: &[
        "Run 'kube-vip COMMAND --help' for the options and examples of a command.",
        "Run 'kube-vip manager --help' for all options and their environment variables.",
    ],
    ..Page::EMPTY
};

// Commands that announce VIPs.

const DAEMON_EXIT_STATUS: &str = "Exit status: 0 after a clean shutdown or dry run, 2 if the options are invalid or \
    kube-vip cannot run.";

pub(super) const MANAGER: Page = Page {
    name: "manager",
    summary: "Run kube-vip on a Kubernetes node",
    description: &[
        "Announces the control-plane VIP, the VIPs of LoadBalancer Services, or both, until it is \
         stopped. Needs the host network and the capabilities NET_ADMIN and NET_RAW.",
        "A flag overrides an environment variable, and a variable overrides the configuration \
         file. To turn a switch off, write --NAME=false.",
    ],
    usage: &["kube-vip manager [OPTIONS]"],
    examples: &[
        Example {
            purpose: "Announce the control-plane VIP by ARP",
            command: "kube-vip manager --controlplane --address=192.0.2.10 --interface=eth0",
        },
        Example {
            purpose: "Check the options for advertising Services to a BGP router, without starting",
            command: "kube-vip manager --services --bgp --bgppeers=192.0.2.1:65001 --dry-run",
        },
    ],
    options: manager_options,
    notes: &[
        DAEMON_EXIT_STATUS,
        "The keys of the configuration file and deprecated names are in \
         docs/reference/kube-vip.md.",
    ],
    ..Page::EMPTY
};

fn manager_options() -> Vec<OptionGroup> {
    vec![
        OptionGroup::new("General", process::SETTINGS),
        OptionGroup::new("Dry run", DAEMON_FLAGS),
        OptionGroup::new(
            "Control plane",
            &[control_plane::SETTINGS, health::options::SETTINGS].concat(),
        ),
        OptionGroup::new("Services", services::SETTINGS),
        OptionGroup::new(
            "Traffic to Services",
            &[
                port_filter::options::SETTINGS,
                port_mapping::options::SETTINGS,
                forwarding::options::SETTINGS,
                dsr::options::SETTINGS,
                pool_networks::options::SETTINGS,
                lost_nodes::options::SETTINGS,
            ]
            .concat(),
        ),
        OptionGroup::new("Egress (SNAT)", egress::options::SETTINGS),
        OptionGroup::new("ARP and interfaces", vip::options::SETTINGS),
        OptionGroup::new("Election and failover", election::options::SETTINGS),
        OptionGroup::new("Kubernetes Leases", leases::options::SETTINGS),
        OptionGroup::new(
            "DNS and DHCP",
            &[dns::options::SETTINGS, dhcp::options::SETTINGS].concat(),
        ),
        OptionGroup::new("BGP", bgp::options::SETTINGS),
        OptionGroup::new("Routing table", services::ROUTING_TABLE_SETTINGS),
        OptionGroup::new("Floating IPs in clouds", cloud::options::SETTINGS),
        OptionGroup::new("Hosts without Kubernetes", raft::options::SETTINGS),
        OptionGroup::new("Load balancers", balancer::options::SETTINGS),
    ]
}

pub(super) const START: Page = Page {
    name: "start",
    summary: "Run from a configuration file (-c FILE), usually without Kubernetes",
    description: &[
        "The hosts that the file lists as peers elect an owner for each VIP, and can balance TCP \
         and UDP traffic over backends. 'kube-vip sample config' prints a file to begin with.",
    ],
    usage: &["kube-vip start -c FILE [OPTIONS]"],
    examples: &[
        Example {
            purpose: "Check a file without starting",
            command: "kube-vip start -c /etc/kube-vip/config.yaml --dry-run",
        },
        Example {
            purpose: "Run until stopped",
            command: "kube-vip start -c /etc/kube-vip/config.yaml",
        },
    ],
    options: start_options,
    notes: &[
        DAEMON_EXIT_STATUS,
        "The options in 'kube-vip manager --help' are accepted, too. The keys of the file are in \
         docs/reference/standalone.md.",
    ],
    ..Page::EMPTY
};

/// This flag is in no table of the parser: `start_arguments` turns it into `--config-file`.
const START_CONFIG: Setting = Setting {
    flag: "config",
    aliases: &["c"],
    value_name: "FILE",
    help: "Configuration file with the peers, VIPs and load balancers of this host.",
    ..Setting::EMPTY
};

fn start_options() -> Vec<OptionGroup> {
    vec![
        OptionGroup::new(
            "General",
            &[
                START_CONFIG,
                vip::options::INTERFACE.setting,
                election::options::HELLO_KEY_FILE.setting,
                process::HTTP_ADDRESS.setting,
                process::LOG_LEVEL.setting,
            ],
        ),
        OptionGroup::new("Dry run", DAEMON_FLAGS),
        OptionGroup::new("Hosts without Kubernetes", raft::options::SETTINGS),
        OptionGroup::new("Load balancers", balancer::options::SETTINGS),
    ]
}

// Commands that inspect a node.

const QUERY_DESCRIPTION: &str = "Asks the kube-vip process on this host, at the address of --prometheusHTTPServer. In a \
    cluster, run it in a kube-vip pod with 'kubectl exec'.";
const STATUS_EXAMPLE: Example =
    Example { purpose: "Show which node owns each VIP", command: "kube-vip status" };

pub(super) const STATUS: Page = Page {
    name: "status",
    summary: "Show the owner of each VIP, and the node that would take over",
    description: &[QUERY_DESCRIPTION],
    usage: &["kube-vip status [OPTIONS]"],
    examples: &[
        STATUS_EXAMPLE,
        Example {
            purpose: "Show where the VIPs of node1 would move if it were drained",
            command: "kube-vip status --simulate-drain=node1",
        },
    ],
    options: || vec![OptionGroup::new("Options", &status::status_options())],
    notes: &[
        "Exit status: 0 on success, 1 if the process does not answer or the node to drain is \
         unknown, 2 on a usage error.",
    ],
    ..Page::EMPTY
};

pub(super) const BGP: Page = Page {
    name: "bgp",
    summary: "Show BGP sessions and the routes advertised to each peer",
    description: &[QUERY_DESCRIPTION],
    usage: &["kube-vip bgp [OPTIONS]"],
    examples: &[
        Example { purpose: "Check that all sessions are established", command: "kube-vip bgp" },
        Example {
            purpose: "Print sessions and routes for a script",
            command: "kube-vip bgp -o json",
        },
    ],
    options: || vec![OptionGroup::new("Options", &status::query_options())],
    notes: &["Exit status: 0 on success, 1 if the process does not answer, 2 on a usage error."],
    ..Page::EMPTY
};

pub(super) const DOCTOR: Page = Page {
    name: "doctor",
    summary: "Find what would make a VIP unreachable, and say how to fix it",
    description: &[
        "Checks this node, its network and its cluster. Changes nothing, and ends within ten \
         seconds.",
        "Give it the options that kube-vip runs with: those in 'kube-vip manager --help', or the \
         file of 'kube-vip start'. In a kube-vip pod it reads the environment variables of the \
         pod.",
    ],
    usage: &["kube-vip doctor [OPTIONS]"],
    examples: &[
        Example {
            purpose: "Check a node before it gets the control-plane VIP",
            command: "kube-vip doctor --controlplane --address=192.0.2.10 --interface=eth0",
        },
        Example {
            purpose: "Check a host without Kubernetes",
            command: "kube-vip doctor -c /etc/kube-vip/config.yaml",
        },
    ],
    options: || vec![OptionGroup::new("Options", &[DOCTOR_FLAGS, &[START_CONFIG]].concat())],
    notes: &[
        "Exit status: 0 if no check fails, 1 if one fails (with --strict also on a warning), 2 on \
         a usage or configuration error.",
    ],
    ..Page::EMPTY
};

// Commands that print manifests.

const MANIFEST_NOTE: &str = "The other options for a cluster in 'kube-vip manager --help' are accepted, too. They \
    become environment variables of the pod.";
const POD_EXAMPLE: Example = Example {
    purpose: "Print a static pod that announces the control-plane VIP by ARP",
    command: "kube-vip manifest pod --controlplane --address=192.0.2.10 --interface=eth0",
};
const DAEMONSET_EXAMPLE: Example = Example {
    purpose: "Print a DaemonSet that announces Services by ARP",
    command: "kube-vip manifest daemonset --services --arp",
};
const INIT_EXAMPLE: Example = Example {
    purpose: "Add kube-vip to the first control-plane node",
    command: "kube-vip kubeadm init --address=192.0.2.10 --interface=eth0 > /etc/kubernetes/manifests/kube-vip.yaml",
};
const JOIN_EXAMPLE: Example = Example {
    purpose: "Add kube-vip to another control-plane node",
    command: "kube-vip kubeadm join --address=192.0.2.10 --interface=eth0 > /etc/kubernetes/manifests/kube-vip.yaml",
};

pub(super) const MANIFEST: Page = Page {
    name: "manifest",
    summary: "Print a static pod, a DaemonSet, or their RBAC rules",
    description: &[
        "Checks the options and writes YAML to standard output. Does not contact a cluster.",
    ],
    usage: &["kube-vip manifest pod|daemonset|rbac [OPTIONS]"],
    commands: &[MANIFEST_POD, MANIFEST_DAEMONSET, MANIFEST_RBAC],
    examples: &[POD_EXAMPLE, DAEMONSET_EXAMPLE],
    notes: &["Run 'kube-vip manifest COMMAND --help' for the options of a command."],
    ..Page::EMPTY
};

const MANIFEST_POD: Page = Page {
    name: "pod",
    summary: "Print a static pod that runs kube-vip",
    description: &[
        "Save it in /etc/kubernetes/manifests on each control-plane node. The kubelet starts it \
         without an API server, so the VIP can be used to create the cluster.",
    ],
    usage: &["kube-vip manifest pod [OPTIONS]"],
    examples: &[POD_EXAMPLE],
    options: || pod_options(&[IMAGE.setting, IN_CLUSTER.setting]),
    notes: &[MANIFEST_NOTE],
    ..Page::EMPTY
};

const MANIFEST_DAEMONSET: Page = Page {
    name: "daemonset",
    summary: "Print a DaemonSet that runs kube-vip",
    description: &["Its pods need the ServiceAccount that 'kube-vip manifest rbac' prints. With \
         --controlplane, add --taint."],
    usage: &["kube-vip manifest daemonset [OPTIONS]"],
    examples: &[
        DAEMONSET_EXAMPLE,
        Example {
            purpose: "Advertise Services to a BGP router instead",
            command: "kube-vip manifest daemonset --services --bgp --bgppeers=192.0.2.1:65001",
        },
    ],
    options: || pod_options(&[IMAGE.setting, IN_CLUSTER.setting, TAINT.setting]),
    notes: &[MANIFEST_NOTE],
    ..Page::EMPTY
};

const MANIFEST_RBAC: Page = Page {
    name: "rbac",
    summary: "Print the ServiceAccount of kube-vip and its RBAC rules",
    description: &[
        "The permissions depend on the features in use, so give it the same options as the \
         DaemonSet.",
    ],
    usage: &["kube-vip manifest rbac [OPTIONS]"],
    examples: &[Example {
        purpose: "Print the permissions for announcing Services",
        command: "kube-vip manifest rbac --services",
    }],
    options: || vec![OptionGroup::new("Options", &[ROLE.setting, ROLE_BINDING.setting])],
    notes: &["The options for a cluster in 'kube-vip manager --help' are accepted, too."],
    ..Page::EMPTY
};

pub(super) const KUBEADM: Page = Page {
    name: "kubeadm",
    summary: "Print a static pod for a kubeadm control-plane node",
    description: &["Writes YAML to standard output, and does not run kubeadm. All steps are in \
         docs/getting-started/control-plane-kubeadm.md."],
    usage: &["kube-vip kubeadm init|join --address ADDRESS --interface INTERFACE [OPTIONS]"],
    commands: &[KUBEADM_INIT, KUBEADM_JOIN],
    examples: &[INIT_EXAMPLE, JOIN_EXAMPLE],
    notes: &["Run 'kube-vip kubeadm COMMAND --help' for the options of a command."],
    ..Page::EMPTY
};

const KUBEADM_INIT: Page = Page {
    name: "init",
    summary: "Print the static pod for the first control-plane node",
    description: &[
        "Save it before you run 'kubeadm init' with the VIP as --control-plane-endpoint.",
    ],
    usage: &["kube-vip kubeadm init --address ADDRESS --interface INTERFACE [OPTIONS]"],
    examples: &[INIT_EXAMPLE],
    options: || pod_options(&[IMAGE.setting]),
    notes: &[MANIFEST_NOTE],
    ..Page::EMPTY
};

const KUBEADM_JOIN: Page = Page {
    name: "join",
    summary: "Print the static pod for a node that joins the control plane",
    description: &["Use the same VIP as on the first node."],
    usage: &["kube-vip kubeadm join --address ADDRESS --interface INTERFACE [OPTIONS]"],
    examples: &[JOIN_EXAMPLE],
    options: || pod_options(&[IMAGE.setting, JOIN_KUBECONFIG.setting]),
    notes: &[MANIFEST_NOTE],
    ..Page::EMPTY
};

/// Returns the `flags` of a command that prints a pod, and the options that most pods need.
fn pod_options(flags: &[Setting]) -> Vec<OptionGroup> {
    vec![
        OptionGroup::new("Manifest", flags),
        OptionGroup::new(
            "What to announce",
            &[
                control_plane::CONTROL_PLANE.setting,
                control_plane::ADDRESS.setting,
                services::SERVICES.setting,
            ],
        ),
        OptionGroup::new(
            "How to announce it",
            &[
                vip::options::INTERFACE.setting,
                vip::options::ARP.setting,
                bgp::options::BGP.setting,
                bgp::options::LOCAL_AS.setting,
                bgp::options::BGP_PEERS.setting,
            ],
        ),
    ]
}

// Commands that print samples.

const SAMPLE_EXAMPLE: Example = Example {
    purpose: "Write a configuration file to edit",
    command: "kube-vip sample config --address=192.168.0.50 --interface=eth1 > config.yaml",
};

pub(super) const SAMPLE: Page = Page {
    name: "sample",
    summary: "Print a configuration file for 'kube-vip start', or its static pod",
    usage: &["kube-vip sample config|manifest [OPTIONS]"],
    commands: &[SAMPLE_CONFIG, SAMPLE_MANIFEST],
    examples: &[SAMPLE_EXAMPLE],
    notes: &["Run 'kube-vip sample COMMAND --help' for the options of a command."],
    ..Page::EMPTY
};

const SAMPLE_CONFIG: Page = Page {
    name: "config",
    summary: "Print a configuration file for hosts without Kubernetes",
    description: &[
        "The sample has three peers, one VIP and one load balancer. Replace its values by \
         options, or edit the file.",
    ],
    usage: &["kube-vip sample config [OPTIONS]"],
    examples: &[SAMPLE_EXAMPLE],
    options: || vec![OptionGroup::new("Options", &sample::config_options())],
    notes: &["The keys of the file are in docs/reference/standalone.md."],
    ..Page::EMPTY
};

const SAMPLE_MANIFEST: Page = Page {
    name: "manifest",
    summary: "Print a static pod that runs 'kube-vip start'",
    description: &["The pod reads /etc/kube-vip/config.yaml from its host."],
    usage: &["kube-vip sample manifest [OPTIONS]"],
    examples: &[Example {
        purpose: "Let the kubelet of this host run kube-vip",
        command: "kube-vip sample manifest > /etc/kubernetes/manifests/kube-vip.yaml",
    }],
    options: || vec![OptionGroup::new("Options", &[IMAGE.setting])],
    ..Page::EMPTY
};

// Commands about the program itself.

pub(super) const COMPLETION: Page = Page {
    name: "completion",
    summary: "Print a shell completion script",
    description: &[
        "The script completes commands and flags. Its first comment says how to load it into a \
         running shell.",
    ],
    usage: &["kube-vip completion bash|zsh|fish"],
    examples: &[Example {
        purpose: "Install completion for bash",
        command: "kube-vip completion bash > /etc/bash_completion.d/kube-vip",
    }],
    ..Page::EMPTY
};

pub(super) const VERSION: Page = Page {
    name: "version",
    summary: "Print the version",
    usage: &["kube-vip version"],
    examples: &[Example {
        purpose: "Show which version is installed",
        command: "kube-vip version",
    }],
    ..Page::EMPTY
};

pub(super) const HELP: Page = Page {
    name: "help",
    summary: "Print the help of a command",
    description: &["-h or --help after a command does the same."],
    usage: &["kube-vip help [COMMAND]"],
    examples: &[Example {
        purpose: "Show the options of 'manifest pod'",
        command: "kube-vip help manifest pod",
    }],
    ..Page::EMPTY
};

#[cfg(test)]
mod tests;
