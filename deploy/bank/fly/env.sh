export ERL_AFLAGS="-proto_dist inet6_tcp"
export RELEASE_DISTRIBUTION="name"
# An image's tag can have characters that a node name cannot, such as dots.
image_tag="${FLY_IMAGE_REF##*[:/]}"
base_name="$(printf %s "${FLY_APP_NAME}-${image_tag#deployment-}" | tr -c 'A-Za-z0-9_-' _)"
export RELEASE_NODE="${base_name}@${FLY_PRIVATE_IP}"
export DNS_CLUSTER_QUERY="teller.internal,${FLY_APP_NAME}.internal"
export BEAMLINE_VISIBILITY="rust-only"
