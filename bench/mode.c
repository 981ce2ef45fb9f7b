/* What the modes have in common. */
#include "bench/mode.h"

#include "net/address_forms.h"

void mode_options_init(struct mode_options *o)
{
    *o = (struct mode_options){
        .masters = DEFAULT_MASTER_ADDRESS,
        .masters_of_run = "",
        .collection = "benchmark",
        .replication = "",
        .timeout_ms = 60000,
        .slots = 16,
        .json = "",
        .csv = "",
        .svg = "",
        .label = "",
        .plain_list = "",
        .list_dir = "",
        .run_name = "default",
        .records_name = "",
        .idle_wait_ms = 10000,
        .block_bytes = 4u << 20,
        .size_median_bytes = 16384,
        .size_sigma = 1,
        .sizes = "",
        .shares = "70:25:5",
        .zipf = 0.99,
        .runtime_ms = 30000,
        .preload = 1000,
        .record_bytes = 4096,
        .jobs = 1,
        .file_bytes = 64u << 20,
        .record_runtime_ms = 30000,
        .read_percent = 50,
        .processes = "",
        .clients = "",
        .s3_endpoint = DEFAULT_S3_ENDPOINT,
        .s3_region = "us-east-1",
        .s3_bucket = "benchmark",
        .s3_prefix = "dfs-benchmark-",
        .s3_object_bytes = 4096,
        .s3_first = 1,
        .s3_runtime_ms = 10000,
        .listen = DEFAULT_AGENT_ADDRESS,
    };
}
