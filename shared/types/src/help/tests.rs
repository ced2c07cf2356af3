use super::*;

const SETTINGS: &[Setting] = &[
    Setting { flag: "old", kind: ValueKind::Bool, help: "No effect.", ..Setting::EMPTY },
    Setting {
        flag: "port",
        variable: "web_port",
        aliases: &["p"],
        default: "80",
        value_name: "PORT",
        help: "Port on which the server accepts connections.",
        ..Setting::EMPTY
    },
    Setting { variable: "rate", help: "Requests per second.", ..Setting::EMPTY },
    Setting { keys: &["sites"], help: "List of sites.", ..Setting::EMPTY },
];

const PROGRAM: Page = Page {
    name: "web",
    summary: "Serve pages",
    description: &["Runs until it is stopped."],
    usage: &["web COMMAND"],
    commands: &[
        Page {
            name: "print",
            summary: "Print a file that the server would read",
            commands: &[Page { name: "config", ..Page::EMPTY }],
            ..Page::EMPTY
        },
        Page { name: "help", summary: "Print help", ..Page::EMPTY },
    ],
    examples: &[Example {
        purpose: "Use another port",
        command: "web print config --port=8080 --old=false > web.yaml",
    }],
    options: || vec![OptionGroup::new("Server", SETTINGS)],
    notes: &["Exit status: 0."],
};

#[test]
fn page_is_wrapped_and_names_each_kind_of_option() {
    let expected = r"Serve pages.

Runs until it is stopped.

Usage:
  web COMMAND

Commands:
  print   Print a file that the server
          would read
  help    Print help

Examples:
  # Use another port
  web print config --port=8080 \
      --old=false > web.yaml

Server:
  -p, --port PORT
      Port on which the server accepts
      connections.
      [env: web_port] [default: 80]

  rate=VALUE (environment variable)
      Requests per second.

  sites (key in the configuration file)
      List of sites.

Accepted for compatibility:
  --old
      No effect.

Exit status: 0.
";
    assert_eq!(PROGRAM.render(40), expected);
    assert_eq!(PROGRAM.render(0), expected);
}

#[test]
fn line_may_be_full_and_long_word_stays_whole() {
    assert_eq!(wrap("ab cd overlong e", "", " ", 5), "ab cd\n overlong\n e");
}

#[test]
fn request_selects_the_last_known_command() {
    let program = PROGRAM;
    for (typed, expected) in [
        ("print config", None),
        ("help", Some(("web", None))),
        ("--port 80 -h", Some(("web", None))),
        ("print --help", Some(("print", None))),
        ("help print config", Some(("config", None))),
        ("print config extra --port 80 -h", Some(("config", None))),
        ("help --help", Some(("help", None))),
        ("help print cnofig", Some(("print", Some("cnofig")))),
    ] {
        let arguments: Vec<&str> = typed.split(' ').collect();
        let request = program.help_request(&arguments);
        let found = request.map(|request| (request.page.name, request.unknown_command));
        assert_eq!(found, expected, "{typed}");
    }
}
