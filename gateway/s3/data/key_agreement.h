/* Which key of -keyFile this process may encrypt with.  The process reports the ids of its keys to the leader, which compares them
 * with those of the other gateways (master/base/key_reports.h).  Any thread. */
#ifndef DFS_GATEWAY_S3_DATA_KEY_AGREEMENT_H
#define DFS_GATEWAY_S3_DATA_KEY_AGREEMENT_H

#include "needle/bytes.h"

struct master_keys;
struct text_buffer;

/* The process will report, so a gateway with keys is pending until the leader has compared them.  Before the gateway starts. */
void key_agreement_expect(void);
bool key_agreement_is_pending(void);
/* Copies the ids.  Once, when the gateway starts. */
void key_agreement_begin(const struct master_keys *k);
/* Appends the parameter of a report.  Returns false, and appends nothing, if the process has no S3 gateway. */
bool key_agreement_put(struct text_buffer *form);
/* Takes the leader's response to that report. */
void key_agreement_take(int status, struct bytes body);

/* The index of the first key that all gateways have.  It is above all indexes if there is no such key, and means nothing while the
 * gateway is pending. */
uint32_t key_agreement_index(void);
/* NULL, or why the gateway is not ready. */
const char *key_agreement_obstacle(void);

#endif
