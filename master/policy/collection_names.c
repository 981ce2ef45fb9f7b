/* Numbers the names of the gateway collections, and searches the topology for them. */
#include "master/policy/collection_names.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/lookup/collections.h"
#include "master/policy/policy.h"
#include "needle/err.h"
#include "net/text/ascii.h"

#define LOG_NAME "dfs-log"
#define DATA_NAME "dfs-data"

struct search {
    struct policies *policies;
    uint64_t highest_log, highest_data; /* 0: there is none */
};

/* 1 for the base name itself, N for "base-N", and 0 for any other name. */
static uint64_t number_of(const char *name, const char *base)
{
    size_t n = strlen(base);
    uint64_t number;

    if (strncmp(name, base, n) != 0)
        return 0;
    if (name[n] == '\0')
        return 1;
    if (name[n] != '-' || name[n + 1] == '0' || !bytes_u64(bytes_str(name + n + 1), &number))
        return 0;
    return number > 1 && number < JOURNAL_NUMBER_END ? number : 0;
}

static void name_pair(uint64_t number, struct journal_collections *out)
{
    *out = (struct journal_collections){.log = LOG_NAME, .data = DATA_NAME};
    if (number <= 1)
        return;
    snprintf(out->log, sizeof out->log, LOG_NAME "-%" PRIu64, number);
    snprintf(out->data, sizeof out->data, DATA_NAME "-%" PRIu64, number);
}

static int note_layout(struct volume_layout *l, void *arg)
{
    struct search *s = arg;
    uint64_t log = number_of(l->collection, LOG_NAME), data = number_of(l->collection, DATA_NAME);

    if ((log != 0 || data != 0) && collection_layout_exists(s->policies->lookups, l)) {
        s->highest_log = max_u64(s->highest_log, log);
        s->highest_data = max_u64(s->highest_data, data);
    }
    return 0;
}

static struct search search_layouts(struct policies *policies)
{
    struct search s = {.policies = policies};

    volume_layout_each(policies->topology, note_layout, &s);
    return s;
}

/* The Raft log also knows the volumes of servers that have been down since this master started. */
static bool has_replica_sets(const struct raft_cluster *raft, const char *name)
{
    return fsm_sets_in_collection(&raft_cluster_fsm(raft)->sets, fsm_collection_hash(name)) != 0;
}

void collection_names_choose(struct policies *policies, struct journal_collections *out)
{
    struct search s = search_layouts(policies);
    uint64_t number = max_u64(s.highest_log, s.highest_data);

    do
        name_pair(++number, out);
    while (has_replica_sets(policies->raft, out->log) || has_replica_sets(policies->raft, out->data));
}

static bool is_in_use(struct policies *policies, const char *name)
{
    char text[COLLECTION_NAME_MAX + 1];

    return collection_find(policies->lookups, bytes_str(name), text) == 0 || has_replica_sets(policies->raft, name);
}

void collection_names_choose_content(struct policies *policies, const char *service, char out[JOURNAL_NAME_MAX])
{
    snprintf(out, JOURNAL_NAME_MAX, "%s", service);
    for (uint64_t number = 1; is_in_use(policies, out); number++)
        if (number == 1)
            snprintf(out, JOURNAL_NAME_MAX, "dfs-%s", service);
        else
            snprintf(out, JOURNAL_NAME_MAX, "dfs-%s-%" PRIu64, service, number);
}

bool collection_names_find(struct policies *policies, struct journal_collections *out)
{
    uint64_t number = search_layouts(policies).highest_log;

    for (uint64_t next = number + 1;; next++) {
        name_pair(next, out);
        if (has_replica_sets(policies->raft, out->log))
            number = next;
        else if (!has_replica_sets(policies->raft, out->data))
            break;
    }
    name_pair(number, out);
    return number != 0;
}
