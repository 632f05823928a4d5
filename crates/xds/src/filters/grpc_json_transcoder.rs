//! gRPC-JSON transcoding, as Envoy's `grpc_json_transcoder` filter.

use envoy_types::pb::envoy::extensions::filters::http::grpc_json_transcoder::v3 as envoy;
use envoy_types::pb::envoy::extensions::filters::http::grpc_json_transcoder::v3::grpc_json_transcoder::{
    DescriptorSet, PrintOptions,
};
use portcullis_model::{GrpcJsonTranscoder, Rule};

use super::Translate;
use super::chain::EnvoyFilter;
use crate::names;
use crate::routes::RuleContext;
use crate::values::any;

impl Translate for &GrpcJsonTranscoder {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // `idle` applies on the routes without transcoding. It lists no services, so the filter does nothing there.
        let idle = envoy::GrpcJsonTranscoder {
            descriptor_set: Some(DescriptorSet::ProtoDescriptorBin(Vec::new())),
            ..envoy::GrpcJsonTranscoder::default()
        };

        let settings = envoy::GrpcJsonTranscoder {
            descriptor_set: Some(DescriptorSet::ProtoDescriptorBin(self.descriptor_set.clone())),
            services: self.services.iter().map(ToString::to_string).collect(),
            print_options: Some(PrintOptions {
                add_whitespace: self.json.is_indented,
                always_print_primitive_fields: self.json.has_defaults,
                preserve_proto_field_names: self.json.keeps_field_names,
                ..PrintOptions::default()
            }),
            ignore_unknown_query_parameters: self.ignores_unknown_parameters,
            convert_grpc_status: self.converts_status,
            // The filter rewrites the path to that of the gRPC method. If routes were matched again with that path, the
            // request could reach another rule without passing that rule's authentication.
            match_incoming_request_route: true,
            ..envoy::GrpcJsonTranscoder::default()
        };

        let key = names::digest(self);
        vec![EnvoyFilter::with_settings("grpc_json_transcoder", &key, any(&idle), any(&settings), context)]
    }
}
