/* The NBD gateways that have recently announced themselves to this leader, so that an operator can name one.  Times are readings of
 * the monotonic clock.  Pure; one thread at a time. */
#ifndef DFS_MASTER_JOURNALS_GATEWAYS_H
#define DFS_MASTER_JOURNALS_GATEWAYS_H

#include "net/cluster/journal_message.h"

struct listed_gateway;

/* Zeroed, it is empty.  The owner frees `v`. */
struct gateway_list {
    struct listed_gateway {
        struct gateway_name name;
        uint64_t seen_ms;
        char release[NODE_VERSION_WORD_MAX]; /* "" if it reports none */
        char address[ADDR_TEXT_MAX];         /* of its TCP port; "" if it has none */
    } * v;
    uint32_t count, cap;
};

/* Records the gateway, unless the list is full or memory is short.  Returns whether it has not counted as running before. */
bool gateway_list_add(struct gateway_list *l, const struct journal_message *announcement, uint64_t now_ms);
bool listed_gateway_is_running(const struct listed_gateway *g, uint64_t now_ms);
/* Writes as many addresses of running gateways as fit, with commas between them.  Those of loopback are left out if there is
 * another, because on a client's host they would mean a different gateway. */
void gateway_list_addresses(const struct gateway_list *l, uint64_t now_ms, char out[REGISTER_GATEWAYS_MAX]);
/* Finds the gateway that the text means.  If several match, the one that is attached does not count.  DFS_EINVAL, with a line in
 * `error`: there is none, or more than one. */
int gateway_list_find(const struct gateway_list *l, const char *text, const struct attachment *attachment, uint64_t now_ms,
                      struct gateway_name *out, char error[REGISTER_ERROR_MAX]);
/* If gateways are running and the attachment fences all of them, returns one.  Otherwise NULL.  Valid until the list changes. */
const struct gateway_name *gateway_list_all_fenced(const struct gateway_list *l, const struct attachment *attachment,
                                                   uint64_t now_ms);

#endif
