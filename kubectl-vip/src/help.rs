//! The help of `kubectl vip` and of each of its commands.

use crate::args::{
    CLEANUP_FLAGS, DOCTOR_FLAGS, DRILL_FLAGS, EXPLAIN_FLAGS, KUBECTL_FLAGS, ROUTER_CONFIG_FLAGS,
    UNINSTALL_FLAGS,
};
use cloud_provider::commands::{check, help as provider, import, pools};
use shared::cli::OUTPUT_FLAG;
use types::help::{Example, OptionGroup, Page};
use types::settings::Setting;

pub(crate) const PROGRAM: Page = Page {
    name: "kubectl vip",
    summary: "kubectl vip says whether Services of type LoadBalancer work, and why not",
    description: &[
        "It needs only a kubeconfig. Only drill, cleanup and uninstall change the cluster.",
    ],
    usage: &["kubectl vip COMMAND [OPTIONS]"],
    commands: &[
        STATUS,
        EXPLAIN,
        DOCTOR,
        DRILL,
        ROUTER_CONFIG,
        POOLS,
        CHECK,
        IMPORT,
        CLEANUP,
        UNINSTALL,
        VERSION,
    ],
    examples: &[STATUS_EXAMPLE, EXPLAIN_EXAMPLE],
    options: || option_groups(&[]),
    notes: &["Run 'kubectl vip COMMAND --help' for the options and examples of a command."],
};

fn option_groups(own: &[Setting]) -> Vec<OptionGroup> {
    vec![OptionGroup::new("Options", own), OptionGroup::new("Options of kubectl", KUBECTL_FLAGS)]
}

fn with_output(own: &[Setting]) -> Vec<OptionGroup> {
    option_groups(&[own, &[OUTPUT_FLAG.setting]].concat())
}

const STATUS_EXAMPLE: Example =
    Example { purpose: "Show whether all is well", command: "kubectl vip status" };
const EXPLAIN_EXAMPLE: Example = Example {
    purpose: "Find out why a Service does not answer",
    command: "kubectl vip explain web -n shop",
};

const STATUS: Page = Page {
    name: "status",
    summary: "Show both programs, the pools, BGP sessions, the control plane and all Services",
    usage: &["kubectl vip status [OPTIONS]"],
    examples: &[STATUS_EXAMPLE],
    options: || with_output(&[]),
    notes: &["Exit status: 0 if nothing is wrong, 1 if something is, 2 on a usage error."],
    ..Page::EMPTY
};

const EXPLAIN: Page = Page {
    name: "explain",
    summary: "Follow a Service from its pool to its endpoints, and name the first broken link",
    description: &[
        "Then it connects from this machine. A refused connection is a fault. No answer does not \
        count for the exit status, because this machine may have no route to the address.",
    ],
    usage: &["kubectl vip explain SERVICE [OPTIONS]"],
    examples: &[EXPLAIN_EXAMPLE],
    options: || with_output(EXPLAIN_FLAGS),
    notes: &[
        "Exit status: 0 if the chain is whole and has no warning, else 1; 2 on a usage error.",
    ],
    ..Page::EMPTY
};

const DOCTOR: Page = Page {
    name: "doctor",
    summary: "Run 'kube-vip doctor' on all nodes, and merge equal findings",
    description: &["It uses 'kubectl exec', in 16 pods at a time."],
    usage: &["kubectl vip doctor [OPTIONS]"],
    examples: &[Example { purpose: "Check one node", command: "kubectl vip doctor --node n2" }],
    options: || with_output(DOCTOR_FLAGS),
    notes: &[
        "Exit status: 0 if nothing fails, 1 if something does or a node does not answer, 2 on \
              a usage error.",
    ],
    ..Page::EMPTY
};

const DRILL: Page = Page {
    name: "drill",
    summary: "Measure a failover of a Service from this machine",
    description: &[
        "It lists the addresses that will move, and asks. Then it holds connections open, opens \
         100 new ones a second, and cordons the node that owns the address. It prints the gap, \
         and how many of the open connections have survived.",
        "The node is uncordoned at the end, also after an error or Ctrl-C. No pod is evicted.",
    ],
    usage: &["kubectl vip drill SERVICE [OPTIONS]"],
    examples: &[
        Example { purpose: "Measure a planned move", command: "kubectl vip drill web" },
        Example {
            purpose: "Measure while you pull a cable",
            command: "kubectl vip drill web --watch",
        },
    ],
    options: || with_output(DRILL_FLAGS),
    notes: &[
        "Exit status: 0 if the address has moved and answers again, else 1; 2 on a usage error.",
    ],
    ..Page::EMPTY
};

const ROUTER_CONFIG: Page = Page {
    name: "router-config",
    summary: "Print the router's side of a BGP peer, for FRR or BIRD",
    description: &[
        "It follows the ConfigMap and the Nodes as they are now. Print it again after adding a node or a pool.",
    ],
    usage: &["kubectl vip router-config frr|bird [OPTIONS]"],
    examples: &[Example {
        purpose: "Configure the router of the key peer-tor-1",
        command: "kubectl vip router-config frr --peer tor-1",
    }],
    options: || option_groups(ROUTER_CONFIG_FLAGS),
    ..Page::EMPTY
};

const POOLS: Page = Page {
    usage: &["kubectl vip pools [OPTIONS]"],
    examples: &[Example {
        purpose: "Show how full the pools are",
        command: "kubectl vip pools --summary",
    }],
    options: || option_groups(pools::COMMAND.settings),
    ..provider::POOLS
};

const CHECK: Page = Page {
    usage: &["kubectl vip check [-f FILE] [OPTIONS]"],
    examples: &[Example {
        purpose: "Check a change against the cluster",
        command: "kubectl vip check -f pools.yaml",
    }],
    options: || option_groups(check::COMMAND.settings),
    ..provider::CHECK
};

const IMPORT: Page = Page {
    usage: &["kubectl vip import metallb [OPTIONS]"],
    examples: &[Example {
        purpose: "Convert what is in the cluster",
        command: "kubectl vip import metallb > pools.yaml",
    }],
    options: || option_groups(import::COMMAND.settings),
    ..provider::IMPORT
};

const CLEANUP: Page = Page {
    name: "cleanup",
    summary: "Remove finalizers, statuses and Leases after both programs are uninstalled",
    description: &["It refuses while they run. It deletes no Service and no pool, and leaves the \
        control-plane address alone. Services keep the annotation with their address, so a new \
        installation gives each the same one."],
    usage: &["kubectl vip cleanup [OPTIONS]"],
    examples: &[Example {
        purpose: "List what would be removed",
        command: "kubectl vip cleanup --dry-run",
    }],
    options: || with_output(CLEANUP_FLAGS),
    notes: &["Exit status: 0 if nothing is left, else 1; 2 on a usage error. It can be repeated."],
    ..Page::EMPTY
};

const UNINSTALL: Page = Page {
    name: "uninstall",
    summary: "Remove what the manifests have installed, and run cleanup",
    description: &["It names the Services that become unreachable, and asks first. It leaves the \
        pools and the control-plane address alone, and refuses while a Helm release runs."],
    usage: &["kubectl vip uninstall [OPTIONS]"],
    examples: &[Example { purpose: "Remove both programs", command: "kubectl vip uninstall" }],
    options: || option_groups(UNINSTALL_FLAGS),
    notes: &["Exit status: 0 if it is complete, else 1; 2 on a usage error. It can be repeated."],
    ..Page::EMPTY
};

const VERSION: Page = Page {
    name: "version",
    summary: "Print the version of the plugin",
    usage: &["kubectl vip version"],
    ..Page::EMPTY
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_parses() {
        for example in PROGRAM.all_pages().into_iter().flat_map(|page| page.examples) {
            let parsed = crate::args::parse(&example.arguments()[1..], &[]);
            assert_eq!(parsed.err(), None, "{example:?}");
        }
    }
}
