//! A scenario's call of any unary RPC: its method, its request, its user and its expected result.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs send these calls"))]

pub(crate) mod json;

use mettle_checker::history::Request;
use mettle_observe::spec::RunSpec;
use mettle_scenarios::tape::{Step, StepPurpose, Tape};
use prost_reflect::{DynamicMessage, MethodDescriptor, ReflectMessage as _};
use serde::Deserialize;
use serde_json::Value;

use super::{ClientView, reference};
use crate::show::DESCRIPTORS;
use json::Resolve;

/// The methods that a history records, with their operations.
const RECORDED: [(&str, &str); 9] = [
    ("Range", "range"),
    ("Put", "put"),
    ("DeleteRange", "delete_range"),
    ("Txn", "txn"),
    ("Compact", "compact"),
    ("LeaseGrant", "lease_grant"),
    ("LeaseRevoke", "lease_revoke"),
    ("LeaseTimeToLive", "lease_time_to_live"),
    ("LeaseLeases", "lease_leases"),
];

/// The keys of `rpc`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    method: String,
    request: Option<Value>,
    json: Option<String>,
    user: Option<String>,
    token: Option<String>,
    expect: Option<Value>,
    save: Option<String>,
}

pub(crate) struct Call {
    pub(crate) method: MethodDescriptor,
    /// It may have references.
    request: Value,
    pub(crate) caller: Caller,
    pub(crate) expected: Option<Expected>,
    /// The name by which later calls refer to the response.
    pub(crate) save: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Root, like the simulator's own clients.
    Operator,
    Anonymous,
    User {
        name: String,
        password: String,
    },
    /// It may be a reference.
    Token(String),
}

pub(crate) enum Expected {
    /// Success, with these fields.
    Response(Value),
    /// An error whose code or message has this text.
    Error(String),
}

impl Call {
    /// Parses and validates a step.
    pub(crate) fn of(step: &Step) -> Result<Call, String> {
        if step.hurried || step.abandoned_ns.is_some() || step.aim != StepPurpose::Answer {
            return Err("`hurried`, `abandoned` and `aim` do not apply to `rpc`".to_owned());
        }
        let written = Written::deserialize(&step.request).map_err(|error| error.to_string())?;
        let method = find_method(&written.method)?;
        let request = match (written.request, written.json) {
            (Some(_), Some(_)) => return Err("write either `request` or `json`".to_owned()),
            (None, Some(text)) => json::from_gateway(&method.input(), &text)?,
            (request, None) => request.unwrap_or_else(|| serde_json::json!({})),
        };
        let is_name = |name: &String| {
            name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
                && !is_member(name)
        };
        if !written.save.iter().all(is_name) {
            return Err("`save` needs letters, digits and `_`, and no member's name".to_owned());
        }
        let call = Call {
            caller: caller(written.user, written.token)?,
            expected: written.expect.as_ref().map(expected).transpose()?,
            save: written.save,
            method,
            request,
        };
        call.validate()?;
        Ok(call)
    }

    fn validate(&self) -> Result<(), String> {
        let unresolved = &|_: &str| Ok(Value::Null);
        recorded(&self.method, &self.request(unresolved)?)?;
        if let Some(Expected::Response(fields)) = &self.expected {
            json::to_message(&self.method.output(), fields, unresolved)
                .map_err(|why| format!("`expect`: {why}"))?;
        }
        // Otherwise etcd grants a lease of its own, and the history could not say which key the call writes.
        let lease = match self.method.name() {
            "Lock" | "Campaign" => &self.request["lease"],
            "Proclaim" if self.request["leader"].is_object() => &self.request["leader"]["lease"],
            _ => return Ok(()),
        };
        if lease.is_null() || *lease == 0 {
            return Err(format!(
                "{} needs a `lease` that the scenario has granted",
                self.method.name()
            ));
        }
        Ok(())
    }

    pub(crate) fn request(&self, resolve: Resolve<'_>) -> Result<DynamicMessage, String> {
        json::to_message(&self.method.input(), &self.request, resolve)
    }

    /// Returns the references in the request, the token and the expected response, without their `$`.
    pub(crate) fn references(&self) -> Vec<String> {
        let mut found = Vec::new();
        json::references(&self.request, &mut found);
        if let Caller::Token(token) = &self.caller {
            json::references(&token.as_str().into(), &mut found);
        }
        if let Some(Expected::Response(fields)) = &self.expected {
            json::references(fields, &mut found);
        }
        found
    }
}

/// Checks what depends on several calls, or on the rest of the plan.
pub(crate) fn check_script(spec: &RunSpec) -> Result<(), String> {
    spec.tape().map_or(Ok(()), check_references)?;
    check_logins(spec)
}

/// Checks that each reference names a member, or a response that some call saves.
fn check_references(tape: &Tape) -> Result<(), String> {
    let steps = tape.steps.iter().filter(|step| step.is_rpc());
    let calls: Vec<_> = steps.filter_map(|step| Some((step, Call::of(step).ok()?))).collect();
    for (step, call) in &calls {
        for reference in call.references() {
            let name = reference.split('.').next().unwrap_or_default();
            if !is_member(name) && calls.iter().all(|(_, call)| call.save.as_deref() != Some(name))
            {
                return Err(format!(
                    "step {}: no call has `save = \"{name}\"`, which ${reference} needs",
                    step.name
                ));
            }
        }
    }
    Ok(())
}

fn is_member(name: &str) -> bool {
    name.strip_prefix('m').is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Checks that every client of the run can log in, if a call enables authentication.
fn check_logins(spec: &RunSpec) -> Result<(), String> {
    let traffic = &spec.traffic;
    let has_own_clients = traffic.cache_clients > 0 || traffic.calls.proxy_permille > 0;
    let enables =
        |step: &&Step| Call::of(step).is_ok_and(|call| call.method.name() == "AuthEnable");
    let mut steps = spec.tape().into_iter().flat_map(|tape| &tape.steps);
    match steps.find(|step| step.is_rpc() && enables(step)) {
        Some(step) if has_own_clients && !traffic.access => Err(format!(
            "step {}: caches and the proxy cannot log in after AuthEnable; set `access = true`, or leave them out",
            step.name
        )),
        _ => Ok(()),
    }
}

/// Returns a request as the history records it, if it does.
pub(crate) fn recorded(
    method: &MethodDescriptor,
    request: &DynamicMessage,
) -> Result<Option<Request>, String> {
    let Some((_, op)) = RECORDED.iter().find(|(name, _)| *name == method.name()) else {
        return Ok(None);
    };
    debug_assert_eq!(request.descriptor(), method.input());
    reference::read(op, json::of(request), &ClientView::default()).map(Some)
}

/// Finds a method by its name, which may follow that of its service.
fn find_method(name: &str) -> Result<MethodDescriptor, String> {
    let services =
        DESCRIPTORS.services().filter(|service| !service.full_name().starts_with("mettle."));
    let methods: Vec<MethodDescriptor> =
        services.flat_map(|service| service.methods().collect::<Vec<_>>()).collect();
    let wanted = format!(".{}", name.trim_start_matches('/').replace('/', "."));
    let is_unary =
        |method: &&MethodDescriptor| !method.is_client_streaming() && !method.is_server_streaming();
    let named: Vec<_> = methods
        .iter()
        .filter(|method| format!(".{}", method.full_name()).ends_with(&wanted))
        .collect();
    if let Some(method) = named.iter().copied().find(is_unary) {
        return Ok(method.clone());
    }
    if !named.is_empty() {
        return Err(format!(
            "{name} is a stream, and `rpc` sends only unary calls; use [[watch]], `lease_keep_alive` or `snapshot_save`"
        ));
    }
    let names: Vec<&str> = methods.iter().filter(is_unary).map(MethodDescriptor::name).collect();
    Err(format!("there is no method {name:?}; the methods are {}", names.join(", ")))
}

fn caller(user: Option<String>, token: Option<String>) -> Result<Caller, String> {
    match (user.as_deref(), token) {
        (None, None) => Ok(Caller::Operator),
        (None, Some(token)) => Ok(Caller::Token(token)),
        (Some(_), Some(_)) => Err("write either `user` or `token`".to_owned()),
        (Some("anonymous"), None) => Ok(Caller::Anonymous),
        (Some(user), None) => {
            let (name, password) =
                user.split_once(':').ok_or("`user` must be \"NAME:PASSWORD\" or \"anonymous\"")?;
            Ok(Caller::User { name: name.to_owned(), password: password.to_owned() })
        }
    }
}

fn expected(written: &Value) -> Result<Expected, String> {
    let only =
        written.as_object().filter(|keys| keys.len() == 1).and_then(|keys| keys.iter().next());
    match only.map(|(key, value)| (key.as_str(), value)) {
        Some(("response", fields)) => Ok(Expected::Response(fields.clone())),
        Some(("error", Value::String(text))) => Ok(Expected::Error(text.clone())),
        _ if written == "ok" => Ok(Expected::Response(serde_json::json!({}))),
        _ => {
            Err("`expect` must be \"ok\", { response = { … } } or { error = \"TEXT\" }".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(rpc: &str) -> Result<Call, String> {
        let text = format!(
            "title = 't'\nwhy = 'w'\n[cluster]\n[[operation]]\nat = '1s'\nrpc = {{ {rpc} }}"
        );
        Call::of(&mettle_scenarios::parse("x", "x", &text, &[]).unwrap().tape.unwrap().steps[0])
    }

    #[test]
    fn a_method_has_several_spellings_and_a_request_two() {
        let key = |rpc| {
            json::of(&call(rpc).unwrap().request(&|_| Ok(Value::Null)).unwrap())["key"].clone()
        };
        assert_eq!(key("method = 'Put', request = { key = 'a' }"), "a");
        assert_eq!(key("method = 'KV/Put', request = { key = { base64 = 'YQ==' } }"), "a");
        assert_eq!(key(r#"method = '/etcdserverpb.KV/Put', json = '{"key":"JGE="}'"#), "$a");
    }

    #[test]
    fn a_wrong_call_is_refused_with_its_cause() {
        for (rpc, cause) in [
            ("method = 'Promote'", "MemberPromote"),
            ("method = 'Watch'", "is a stream"),
            ("method = 'Put', request = { keys = 'a' }", "has no field `keys`; it has key, value"),
            ("method = 'Alarm', request = { action = 'RAISE' }", "GET, ACTIVATE, DEACTIVATE"),
            ("method = 'MemberRemove', request = { ID = -1 }", "`ID`"),
            ("method = 'Status', expect = { response = { lead = 1 } }", "`expect`"),
            ("method = 'Status', expect = 'fine'", "`expect` must be"),
            ("method = 'Status', user = 'root'", "NAME:PASSWORD"),
            ("method = 'Status', save = 'm1'", "`save`"),
            ("method = 'Lock', request = { name = 'a' }", "needs a `lease`"),
            ("method = 'Put', json = '{'", "`json`"),
        ] {
            let error = call(rpc).err().unwrap_or_default();
            assert!(error.contains(cause), "{rpc}: {error}");
        }
    }
}
