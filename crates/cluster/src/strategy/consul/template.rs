//! Builds node names from `node_name_template`, an EEx template that may only insert variables.

use beamline_proto::NodeName;

use super::Consul;
use crate::strategy::service::{ExternalError, poll::check_basename};

pub(super) struct NameTemplate {
    text: String,
    basename: String,
}

impl NameTemplate {
    /// Checks the template. `own_basename` is the default for `node_basename`.
    pub(super) fn new(config: &Consul, own_basename: &str) -> Result<Self, ExternalError> {
        let basename = config.node_basename.as_deref().unwrap_or(own_basename).to_owned();
        check_basename("node_basename", &basename)?;
        let template = Self { text: config.node_name_template.clone(), basename };
        match template.name("127.0.0.1", "dc1") {
            Some(_) => Ok(template),
            None => Err(ExternalError::Setting {
                key: "node_name_template",
                reason: "it must form a node name from text, <%= node_basename %>, <%= ip %> and <%= dc %>".to_owned(),
            }),
        }
    }

    pub(super) fn name(&self, ip: &str, dc: &str) -> Option<NodeName> {
        let mut parts = self.text.split("<%");
        let mut name = parts.next()?.to_owned();
        for part in parts {
            let (variable, text) = part.strip_prefix('=')?.split_once("%>")?;
            name += match variable.trim() {
                "node_basename" => &self.basename,
                "ip" => ip,
                "dc" => dc,
                _ => return None,
            };
            name += text;
        }
        name.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inserts_variables_and_rejects_other_code() {
        let name = |text: &str| {
            let config = Consul { node_name_template: text.to_owned(), ..Consul::new("shop") };
            NameTemplate::new(&config, "own").ok()?.name("10.0.0.1", "eu").map(|name| name.to_string())
        };
        assert_eq!(name("<%= node_basename %>-<%=dc%>@<%= ip %>").as_deref(), Some("own-eu@10.0.0.1"));
        for invalid in ["a@<%= String.trim(ip) %>", "a@<% ip %>", "a@<%= ip", "<%= ip %>", ""] {
            assert_eq!(name(invalid), None, "{invalid}");
        }
    }
}
