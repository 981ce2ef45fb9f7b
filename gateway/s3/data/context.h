/* What the transfers on one loop share.  Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_CONTEXT_H
#define DFS_GATEWAY_S3_DATA_CONTEXT_H

#include "gateway/s3/base/gateway.h"
#include "gateway/s3/data/chunk_memory.h"
#include "gateway/s3/data/file_targets.h"
#include "gateway/s3/data/hash_pool.h"
#include "gateway/s3/data/master_keys.h"
#include "gateway/s3/load/congestion.h"
#include "gateway/s3/load/turns.h"
#include "gateway/service/grant_pool.h"

#define TROUBLE_LOG_MS 10000u /* between two messages about the same kind of failure */

TAILQ_HEAD(document_list, document_receiver);

/* The large documents of anonymous or of signed requests. */
struct document_budget {
    size_t used_bytes;
    struct document_list incomplete; /* the first has been silent for the longest time */
};

/* What all loops share.  The data of the main loop owns it. */
struct data_budgets {
    struct memory_budget chunks;
    pthread_mutex_t documents_lock;      /* also for each loop's list of evicted documents */
    struct document_budget documents[2]; /* anonymous, signed */
    struct hash_threads hashing;
};

struct s3_data {
    struct s3_gateway *gateway;
    struct data_budgets *budgets;
    struct writer writer;
    struct grant_pool grants;
    struct file_targets files;
    struct chunk_memory memory;
    struct s3_turns reads, writes;
    struct s3_congestion congestion;
    struct document_list evicted; /* documents that have lost their room, and that this loop has yet to reject */
    struct loop_signal has_evicted;
    struct hash_pool hashes;
    struct master_keys keys; /* those of the main loop, which releases them */

    struct data_budgets own_budgets; /* used only on the main loop */
};

/* Rejects the documents in `evicted` of a struct s3_data. */
void documents_reject_evicted(void *data);

#endif
