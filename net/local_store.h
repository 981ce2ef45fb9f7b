/* Lets a gateway prefer the volume server in its own process, and send a cached needle straight from that server's file.
 * The volume server implements this interface and registers it here, so neither includes the other.
 *
 * Nothing here is needed for a read to succeed: whenever a call declines, the gateway reads by HTTP.  Any loop may call these
 * functions, and a needle belongs to the loop that has opened it. */
#ifndef DFS_NET_LOCAL_STORE_H
#define DFS_NET_LOCAL_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/fid.h"

/* Valid until it is closed. */
struct local_needle {
    int fd;
    uint64_t data_pos; /* in the file */
    uint32_t data_bytes;
    uint32_t crc; /* the CRC-32C that is stored with the data */
};

struct local_store {
    /* The server's "host:port", if its replica of the volume is in sync and on a healthy disk; otherwise NULL, or that of a
     * reachable replica while another is unreachable.  This is only a hint, because a server checks every request as usual. */
    const char *(*url_for)(struct local_store *s, uint32_t volume_id);
    /* Whether a read at that offset of the needle would queue for a rotational disk, so that another replica may be faster. */
    bool (*is_busy_for)(struct local_store *s, const struct fid *fid, uint64_t offset);
    /* Returns NULL unless this replica may serve reads now, and the needle is large, verified, and wholly in the page cache.  The
     * caller intends to send `bytes` of it.  Never waits for a disk. */
    struct local_needle *(*open)(struct local_store *s, const struct fid *fid, uint32_t bytes);
    /* Whether that part of the data may be sent now.  After false, the caller closes the needle. */
    bool (*may_send)(struct local_needle *n, uint32_t offset, uint32_t bytes);
    /* Copies a part that may_send() has just allowed.  Like sendfile(), it waits for the disk if a page has been evicted since.
     * DFS_EIO, DFS_ECORRUPT. */
    int (*read)(struct local_needle *n, uint32_t offset, void *buf, uint32_t bytes);
    /* is_suspect: the data could not be sent or had the wrong CRC, so the server must verify it before it serves it again. */
    void (*close)(struct local_needle *n, uint32_t sent_bytes, bool is_suspect);
};

/* On the main thread, while no gateway runs.  NULL is allowed. */
void local_store_set(struct local_store *s);
/* NULL if the process has none. */
struct local_store *local_store_get(void);

#endif
