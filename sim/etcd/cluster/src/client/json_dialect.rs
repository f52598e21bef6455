//! The equivalent ways in which a client may write a request for the JSON gateway.

use mettle_world::stream::Stream;
use prost_reflect::{DynamicMessage, SerializeOptions};

/// A departure from protobuf's canonical JSON, which leaves out all fields with a default value.
#[derive(Clone, Copy)]
enum Variation {
    ProtoNames,
    UnquotedIntegers,
    EnumNumbers,
    ExplicitDefaults,
    UnknownField,
    Whitespace,
    EmptyBody,
    OldLeaseRoutes,
    BetaRoutes,
}

/// A set of variations. The default is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Dialect(u64);

impl Dialect {
    pub(crate) fn draw(stream: &mut Stream) -> Dialect {
        Dialect(stream.below(2 << Variation::BetaRoutes as u8))
    }

    fn has(self, variation: Variation) -> bool {
        (self.0 >> variation as u8) & 1 == 1
    }

    /// Returns `route` or one of its aliases.
    pub(super) fn route(self, route: &str) -> String {
        let path = route.trim_start_matches("/v3");
        let has_alias = ["/lease/revoke", "/lease/timetolive", "/lease/leases"].contains(&path);
        let beta = if self.has(Variation::BetaRoutes) { "beta" } else { "" };
        let kv = if has_alias && self.has(Variation::OldLeaseRoutes) { "/kv" } else { "" };
        format!("/v3{beta}{kv}{path}")
    }

    pub(super) fn write(
        self,
        message: &DynamicMessage,
        is_stream: bool,
    ) -> serde_json::Result<Vec<u8>> {
        let options = SerializeOptions::new()
            .use_proto_field_name(self.has(Variation::ProtoNames))
            .stringify_64_bit_integers(!self.has(Variation::UnquotedIntegers))
            .use_enum_numbers(self.has(Variation::EnumNumbers))
            .skip_default_fields(!self.has(Variation::ExplicitDefaults));
        let mut json = Vec::new();
        if self.has(Variation::Whitespace) {
            message
                .serialize_with_options(&mut serde_json::Serializer::pretty(&mut json), &options)?;
            json.extend(b"\r\n\t ");
        } else {
            message
                .serialize_with_options(&mut serde_json::Serializer::new(&mut json), &options)?;
        }
        if json.starts_with(b"{}") {
            if self.has(Variation::EmptyBody) && !is_stream {
                json.drain(..2);
            }
        } else if self.has(Variation::UnknownField) {
            // The brackets and escapes must not be taken for the end of the message.
            json.splice(1..1, *br#""x":["\"}]}\\",{},null],"#);
        }
        Ok(json)
    }
}
