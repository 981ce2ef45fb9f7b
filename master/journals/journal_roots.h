/* What the process that runs a master needs to know about journals.  The format of their roots belongs to the gateways, so the
 * process supplies the decoder. */
#ifndef DFS_MASTER_JOURNALS_JOURNAL_ROOTS_H
#define DFS_MASTER_JOURNALS_JOURNAL_ROOTS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

#define SSD_FLUSH_ROUTE "/journal/flush"

struct master_server;

/* Sets *volumes to the distinct volumes in which a root lists ids for records.  The caller frees it.  `needle` may have any
 * content.  Returns 0 or an error. */
typedef int tail_volumes_fn(struct bytes needle, uint32_t **volumes, uint32_t *count);

/* Without this call the master reads no roots.  Call it before the master's loop runs. */
void master_server_set_root_decoder(struct master_server *m, tail_volumes_fn *decode);
/* Whether an online volume server has volumes in a journal directory (-journalDir).  On the master's loop. */
bool master_server_has_ssd_volumes(const struct master_server *m);

/* How the journals depend on a volume that holds only the records of tails. */
enum tail_use {
    TAIL_UNUSED,  /* no root lists it */
    TAIL_PENDING, /* a root has yet to be read, or a holder has yet to drop its range there */
    TAIL_NEEDED,  /* a journal cannot be opened without it, or that cannot be ruled out */
};

/* Decides that from the roots that the leader has read.  This and the next run on the master's loop. */
enum tail_use master_server_tail_use(struct master_server *m, uint32_t volume_id);
/* For the next few seconds, the leader reads all roots, and the holders drop their ranges in the journal directories. */
void master_server_request_flush(struct master_server *m);

#endif
