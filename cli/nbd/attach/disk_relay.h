/* The data path of `dfs nbd attach`.  It takes NBD requests from one local client, which may be the kernel, and sends them to a
 * gateway.  It keeps each one until the whole reply has come, and sends it again on the next connection if that one breaks.
 *
 * All memory is taken at the start, because the kernel may need the relay in order to free some.  While that memory is in use, the
 * client is not read.  Only a request that is larger than all of it gets a buffer of its own.
 *
 * The relay's loop only.  No callback runs inside a call of the owner. */
#ifndef DFS_CLI_NBD_ATTACH_DISK_RELAY_H
#define DFS_CLI_NBD_ATTACH_DISK_RELAY_H

#include <stdint.h>

#include "net/sys/loop.h"
#include "net/sys/sock.h"

struct disk_relay;

/* DFS_ENOMEM. */
int disk_relay_new(struct loop *loop, struct disk_relay **out);
/* Closes both sockets.  NULL is allowed. */
void disk_relay_free(struct disk_relay *r);

/* ---- the client ---- */

/* Takes the socket, which is in the transmission phase.  The relay must have no client.  ended() comes when that client has gone
 * and all its requests are done, so that none can overwrite what the next client writes. */
void disk_relay_take_client(struct disk_relay *r, struct sock *sock, void (*ended)(void *arg, bool has_sent_disconnect), void *arg);
/* Until ended(). */
bool disk_relay_has_client(const struct disk_relay *r);
/* Whether that client has not closed its socket either. */
bool disk_relay_client_is_connected(struct disk_relay *r);
/* Its descriptor, or -1. */
int disk_relay_client_fd(const struct disk_relay *r);
/* Closes the client's socket.  Only once the relay is idle, or has failed. */
void disk_relay_close_client(struct disk_relay *r);

/* While it is paused, the relay reads no further request, and leaves all bytes of the next one in the socket. */
void disk_relay_pause(struct disk_relay *r, bool is_paused);
/* Whether it has no request, and no part of one. */
bool disk_relay_is_idle(const struct disk_relay *r);
/* From now on, all requests get an I/O error.  The gateway's connection is closed. */
void disk_relay_fail(struct disk_relay *r);

/* ---- the gateway ---- */

/* Takes the socket, which is in the transmission phase.  The relay must have no gateway.  After lost(), it has none again. */
void disk_relay_take_gateway(struct disk_relay *r, struct sock *sock, void (*lost)(void *arg, const char *why), void *arg);
/* Closes that connection, if there is one, without a call of lost(). */
void disk_relay_drop_gateway(struct disk_relay *r);
/* Sends NBD_CMD_DISC on it.  The relay must be idle, and have no client. */
void disk_relay_send_disconnect(struct disk_relay *r);
/* Whether requests wait for a gateway. */
bool disk_relay_awaits_gateway(const struct disk_relay *r);
/* The loop's time at which a gateway was last taken or heard, or requests last began to wait.  Notices do not count. */
uint64_t disk_relay_progress_ms(const struct disk_relay *r);
/* For how long the request that has waited longest has been the oldest at this gateway, or since the gateway last said that it
 * would wait anywhere.  0 if none waits.  Later requests that complete do not count, because a gateway may only be able to read. */
uint64_t disk_relay_stalled_ms(const struct disk_relay *r);
/* Whether the gateway has just said that its node is excluded. */
bool disk_relay_gateway_is_excluded(const struct disk_relay *r);

#endif
