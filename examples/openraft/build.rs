//! Generates a gRPC service with one method, whose messages are bytes.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let call =
        Method::builder().name("call").route_name("Call").codec_path("tonic_prost::ProstCodec");
    let call = call.input_type("::std::vec::Vec<u8>").output_type("::std::vec::Vec<u8>").build();
    Builder::new().compile(&[Service::builder().name("Rpc").package("kv").method(call).build()]);
}
