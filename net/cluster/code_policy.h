/* The erasure code that a collection's policy asks for, and the placement that follows from it.  Pure; any thread. */
#ifndef DFS_NET_CLUSTER_CODE_POLICY_H
#define DFS_NET_CLUSTER_CODE_POLICY_H

#include <stdint.h>

#include "needle/bytes.h"

#define CODE_POLICY_SHARDS_MAX 24u
#define CODE_POLICY_QUIET_S    86400u
#define CODE_POLICY_SYNTAX     "K+M such as 4+2, with K >= 2 data shards, M >= 1 parity shards and at most 24 in all"

/* The values are stored in the Raft log. */
enum failure_domain : uint8_t { DOMAIN_HOST, DOMAIN_RACK, DOMAIN_DATA_CENTER, FAILURE_DOMAINS };

/* Zeroed, it is the code "none", which asks for coded volumes to be decoded. */
struct code_policy {
    uint8_t k, m;     /* data and parity shards */
    uint8_t survive;  /* the number of domains that may be lost together, from 1 to m */
    enum failure_domain domain;
    uint32_t quiet_s; /* a volume is encoded once it has had no write for this long */
};

struct code_name {
    char text[8];
};

/* Parses "K+M" or "none", and gives the other fields their defaults.  Returns false if it is neither. */
bool code_policy_parse(struct bytes text, struct code_policy *out);
/* Whether all fields are in their ranges. */
bool code_policy_is_valid(const struct code_policy *p);
bool code_policy_equal(const struct code_policy *a, const struct code_policy *b);
/* "4+2", or "none" if k is 0. */
struct code_name code_name(unsigned k, unsigned m);

/* These three are not for the code "none".  They return the most shards of one volume that a domain may hold, the number of
 * domains that the shards therefore need, and the number of replicas of a coded volume, which must span survive + 1 domains. */
uint32_t code_policy_shards_per_domain(const struct code_policy *p);
uint32_t code_policy_domains(const struct code_policy *p);
uint32_t code_policy_replicas(const struct code_policy *p);

/* Parses "host", "rack" or "dc".  Returns false for any other text. */
bool failure_domain_parse(struct bytes text, uint8_t *out);
/* That spelling, and the noun for `count` such domains in a sentence.  Both are static. */
const char *failure_domain_name(enum failure_domain domain);
const char *failure_domain_noun(enum failure_domain domain, uint64_t count);

#endif
