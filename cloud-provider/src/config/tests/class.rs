use crate::config::*;

fn read_with_class(enabled: Option<&str>, name: Option<&str>) -> Result<Config, ReadConfigError> {
    let named = [(CLASS_ENABLED.variable, enabled), (CLASS_NAME.variable, name)].into_iter();
    let set = named.filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned())));
    read(&[], &set.collect::<Vec<_>>(), "host")
}

fn class(enabled: Option<&str>, name: Option<&str>) -> Option<String> {
    read_with_class(enabled, name).unwrap().class
}

#[test]
fn services_without_a_class_are_served_by_default() {
    assert_eq!(class(None, None), None);
    assert_eq!(class(Some(""), Some("")), None);
}

#[test]
fn all_go_booleans_are_accepted() {
    for text in ["1", "t", "T", "TRUE", "true", "True"] {
        assert_eq!(class(Some(text), None).as_deref(), Some(CLASS_NAME.default), "{text}");
    }
    for text in ["0", "f", "F", "FALSE", "false", "False"] {
        assert_eq!(class(Some(text), None), None, "{text}");
    }
}

#[test]
fn named_class_replaces_default() {
    assert_eq!(class(Some("true"), Some("example.org/edge")).as_deref(), Some("example.org/edge"));
}

#[test]
fn named_but_disabled_class_is_a_warning() {
    for enabled in [None, Some("false")] {
        let config = read_with_class(enabled, Some("example.org/edge")).unwrap();
        assert_eq!(config.class, None);
        assert_eq!(
            config.warnings,
            [
                "KUBEVIP_CUSTOM_LOADBALANCERCLASS_NAME has no effect without KUBEVIP_ENABLE_LOADBALANCERCLASS=true"
            ]
        );
    }
}

#[test]
fn invalid_values_are_errors_and_both_are_reported() {
    let error = read_with_class(Some("yes"), Some("a b")).unwrap_err();
    assert!(error.0[0].starts_with("KUBEVIP_ENABLE_LOADBALANCERCLASS: \"yes\""), "{error}");
    assert!(error.0[1].starts_with("KUBEVIP_CUSTOM_LOADBALANCERCLASS_NAME: \"a b\""), "{error}");
    assert_eq!(error.0.len(), 2, "{error}");
}

#[test]
fn invalid_class_name_is_rejected() {
    for text in ["kube-vip", "a", "A_b.c-D", "example.org/A_b.c-D", CLASS_NAME.default] {
        assert_eq!(parse_class(text).as_deref(), Ok(text));
    }
    let long = "x".repeat(64);
    for text in
        ["/x", "x/", "a/b/c", "-a", "a-", " a", "Example.org/a", "a..b/c", "a_b/c", "é", &long]
    {
        assert!(parse_class(text).is_err(), "{text}");
    }
}
