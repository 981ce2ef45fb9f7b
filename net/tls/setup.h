/* The certificates of this process: read at startup, at SIGHUP and on a change (renewal.h), and shown in status and metrics. */
#ifndef DFS_NET_TLS_SETUP_H
#define DFS_NET_TLS_SETUP_H

#include "net/auth/security_options.h"
#include "net/metrics.h"
#include "net/text/jsonw.h"
#include "net/tls/tls.h"

/* master_host, volume_host: the advertised addresses; NULL for a daemon that is not in this process, so both are NULL in a tool.
 * The first call, before any thread starts, decides which uses have TLS; later calls replace their certificates for new
 * connections.  Weaknesses that SeaweedFS tolerates are published as warnings (net/auth/security_notes.h), unless `strict`.  All
 * or nothing: returns NULL, or a one-line error that is valid until the next call.  Reads files.  Main thread. */
const char *tls_setup(const struct security_options *o, const char *master_host, const char *volume_host, bool strict);

/* Before the first tls_setup(): the NBD gateway serves TLS with a node's directory from `dfs cert`, and requires a certificate from
 * its CA.  where: the origin of the option, for messages; it must stay valid.  Main thread. */
void tls_serve_nbd(const char *dir, const char *where);
/* The same for the S3 port, which asks for no certificate.  The paths must stay valid. */
void tls_serve_s3(const char *cert_file, const char *key_file, const char *where);

/* After tls_setup(): the HTTP client also trusts the certificates in the file that the setting names.  Only for a
 * tool, because a reload forgets them.  Returns NULL, or a one-line error.  Main thread, before any connection. */
const char *tls_trust_also(const struct setting *ca);

/* All below: any thread. */

enum tls_fault { TLS_FAULT_OTHER, TLS_FAULT_PLAIN_PEER, TLS_FAULT_UNKNOWN_CA, TLS_FAULT_OTHER_HOST, TLS_FAULT_EXPIRED };
/* Why TLS has last failed on this thread, or TLS_FAULT_OTHER if it never has.  A client's handshakes run on
 * the thread of its loop. */
enum tls_fault tls_last_fault(void);
/* Whether the last failure on this thread was that `host` has shown an expired certificate.  It is told only once, so
 * that it is not blamed for a later connection that fails before its handshake.  If so, *at_s is the time of the expiry in
 * Unix seconds. */
bool tls_take_expiry(const char *host, uint64_t *at_s);

/* The member "Tls" of a status, and the dfs_tls_* metrics.  Without certificates there is no such member, and without a
 * cluster key either, no such metric. */
void tls_status(struct jsonw *w);
void tls_metrics(struct text_buffer *out);
/* The setting, a static text, whose certificate expires first, if that is soon; else NULL. */
const char *tls_expires_soon(int64_t *at_s);
/* Whether a certificate with which this process calls or serves other nodes has expired at that time. */
bool tls_node_certificate_has_expired(uint64_t now_s);

/* For sessions: a reference to the context of an enabled use.  It survives reloads until tls_context_put(), which accepts NULL. */
struct tls_context *tls_context_get(enum tls_use use);
/* The same for the context of tls_context_new_bare() that all servers or all clients share.  NULL if it cannot be created. */
struct tls_context *tls_context_get_bare(bool server);
/* Adds a reference, and returns c, which may be NULL. */
struct tls_context *tls_context_hold(struct tls_context *c);
void tls_context_put(struct tls_context *c);
/* For the renewal.  Takes `next`, and makes it the current context unless a reload has replaced `old` meanwhile. */
void tls_context_replace(enum tls_use use, struct tls_context *old, struct tls_context *next);
/* Whether the kernel could encrypt when the process started. */
bool tls_kernel_has_it(void);
enum tls_outcome { TLS_BY_LIBRARY, TLS_BY_KERNEL, TLS_FAILED, TLS_TO_SELF, TLS_OUTCOMES };
void tls_count_handshake(enum tls_outcome outcome);

#endif
