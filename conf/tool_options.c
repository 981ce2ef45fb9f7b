/* The default values of the options of the administration commands. */
#include "conf/tool_options.h"

#include "net/address_forms.h"

void tool_options_init(struct tool_options *o)
{
    *o = (struct tool_options){
        .server = DEFAULT_MASTER_ADDRESS,
        .dir = "",
        .into = ".",
        .list = "",
        .snapshot_plan = "",
        .include = "",
        .replication = "",
        .collection = "",
        .storage_class = "",
        .file_system = "",
        .data_center = "",
        .ttl = "",
        .disk = "",
        .node = "",
        .rack = "",
        .state = "",
        .quota = "",
        .webhook = "",
        .token_file = "",
        .ca_file = "",
        .buckets = "",
        .code = "",
        .survive = "",
        .domain = "",
        .quiet = "",
        .cold_disk = "",
        .cold_after = "",
        .since = "",
        .snapshot = "",
        .gateway = "",
        .trust = "",
        .issuer = "",
        .audience = "",
        .subject = "",
        .jwks = "",
        .issuer_ca = "",
        .max_bytes = 4u << 20,
        .timeout_ms = 60000,
        .status_timeout_ms = 5000,
    };
}
