//! The AWS SDKs' settings for endpoints and TLS: those that apply, and those that only get a warning.

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

const NAME_THE_ENDPOINT: &str = "set the strategy's `endpoint_url`";

/// The keys of a profile that have no effect on the queries, each with advice.
const IGNORED_KEYS: [(&str, &str); 6] = [
    ("ca_bundle", "set AWS_CA_BUNDLE"),
    ("endpoint_url", NAME_THE_ENDPOINT),
    ("ignore_configured_endpoint_urls", "set AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"),
    ("services", NAME_THE_ENDPOINT),
    ("use_dualstack_endpoint", NAME_THE_ENDPOINT),
    ("use_fips_endpoint", NAME_THE_ENDPOINT),
];

fn is_true(name: &str, variable: Variables<'_>) -> bool {
    variable(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// Returns the address that the variables give for a service such as `EC2`.
pub(super) fn endpoint(service: &str, variable: Variables<'_>) -> Option<String> {
    if is_true("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", variable) {
        return None;
    }
    variable(&format!("AWS_ENDPOINT_URL_{service}")).or_else(|| variable("AWS_ENDPOINT_URL"))
}

/// Returns a warning for each ignored setting. `config` is the text of `~/.aws/config`.
pub(super) fn warnings(config: &str, variable: Variables<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in ["AWS_USE_DUALSTACK_ENDPOINT", "AWS_USE_FIPS_ENDPOINT"] {
        if is_true(name, variable) {
            warnings.push(format!("{name} is ignored; {NAME_THE_ENDPOINT}"));
        }
    }
    let profile = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    let mut is_in_profile = false;
    for line in config.lines() {
        if let Some((header, _)) = line.trim().strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_in_profile = header.trim().trim_start_matches("profile ").trim() == profile;
        } else if is_in_profile
            && let Some((key, value)) = line.split_once('=')
            // An indented key belongs to another service, such as `s3`.
            && let Some((key, advice)) = IGNORED_KEYS.iter().find(|(found, _)| *found == key.trim_end())
            && !value.trim().eq_ignore_ascii_case("false")
        {
            warnings.push(format!("the profile's `{key}` is ignored for queries; {advice}"));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_endpoint_can_be_turned_off() {
        for (ignores, expected) in [("True", None), ("false", Some("AWS_ENDPOINT_URL_EC2"))] {
            let variable = |name: &str| Some(if name.contains("IGNORE") { ignores } else { name }.to_owned());
            assert_eq!(endpoint("EC2", &variable).as_deref(), expected);
        }
    }

    #[test]
    fn warns_about_variables_and_the_selected_profile() {
        let config = "[default]\nca_bundle = a\nuse_fips_endpoint = False\n[profile other]\nendpoint_url = b";
        assert_eq!(
            warnings(config, &|name| (name == "AWS_USE_FIPS_ENDPOINT").then(|| "TRUE".to_owned())),
            [
                "AWS_USE_FIPS_ENDPOINT is ignored; set the strategy's `endpoint_url`",
                "the profile's `ca_bundle` is ignored for queries; set AWS_CA_BUNDLE"
            ]
        );
    }
}
