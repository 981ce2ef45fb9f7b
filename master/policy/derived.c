/* Checks the names of derived collections. */
#include "master/policy/derived.h"

#include <stdio.h>

#include "master/policy/collection_names.h"
#include "master/policy/policy.h"
#include "needle/err.h"

/* A list of valid names ends after so many bytes, so that the advice after it is not cut off. */
#define NAMES_TEXT_MAX 260u

static_assert(COLLECTION_BASE_MAX + 1 + COLLECTION_SUFFIX_MAX < JOURNAL_NAME_MAX, "messages can carry any derived name");

/* The names that the gateway collections have, or that they would get now. */
static struct journal_collections bases_of(struct policies *policies)
{
    const struct fsm_journals *chosen = &raft_cluster_fsm(policies->raft)->journals;
    struct journal_collections bases;

    memcpy(bases.log, chosen->log_collection, sizeof bases.log);
    memcpy(bases.data, chosen->data_collection, sizeof bases.data);
    if (!fsm_journals_enabled(chosen))
        collection_names_choose(policies, &bases);
    memcpy(bases.s3, chosen->s3_collection, sizeof bases.s3);
    if (bases.s3[0] == '\0')
        collection_names_choose_content(policies, "s3", bases.s3);
    memcpy(bases.fs, chosen->fs_collection, sizeof bases.fs);
    if (bases.fs[0] == '\0')
        collection_names_choose_content(policies, "fs", bases.fs);
    return bases;
}

static const char *base_for(const struct journal_collections *bases, enum collection_role role)
{
    if (role == COLLECTION_JOURNAL_DATA)
        return bases->data;
    return role == COLLECTION_FS ? bases->fs : bases->s3;
}

enum collection_role derived_expected_role(struct policies *policies, const char *collection)
{
    if (!collection_is_derived(collection))
        return topology_collection_role(policies->topology, collection);
    struct journal_collections bases = bases_of(policies);

    return collection_role_of(collection, (struct gateway_collections){bases.log, bases.data, bases.s3, bases.fs});
}

/* ---- a new policy ---- */

static uint32_t count_policies(const struct raft_cluster *raft)
{
    const struct fsm_policies *policies = &raft_cluster_fsm(raft)->policies;
    uint32_t count = 0;

    for (uint32_t i = 0; i < policies->count; i++)
        count += collection_is_derived(policies->all[i].collection);
    return count;
}

int derived_check_new(struct policies *policies, const char *collection, char *why, size_t why_cap)
{
    struct journal_collections bases = bases_of(policies);
    uint32_t count = count_policies(policies->raft);

    if (derived_expected_role(policies, collection) == COLLECTION_USER) {
        snprintf(why, why_cap,
                 "invalid collection name '%.100s': use %.64s@NAME for buckets, %.64s@NAME for file systems or "
                 "%.64s@NAME for disks, where NAME is 1 to %u letters, digits, '_', '-' and '.'",
                 collection, bases.s3, bases.fs, bases.data, COLLECTION_SUFFIX_MAX);
        return DFS_EINVAL;
    }
    if (count >= DERIVED_COLLECTIONS_MAX) {
        snprintf(why, why_cap, "the cluster has %u collections of the form BASE@NAME, which is the limit", count);
        return DFS_ENOSPC;
    }
    return 0;
}

/* ---- a user's choice ---- */

static void list_valid_names(const struct raft_cluster *raft, const char *base, char out[NAMES_TEXT_MAX])
{
    const struct fsm_policies *policies = &raft_cluster_fsm(raft)->policies;
    size_t n = (size_t)snprintf(out, NAMES_TEXT_MAX, "%s", base);

    for (uint32_t i = 0; i < policies->count; i++) {
        const char *name = policies->all[i].collection;

        if (!collection_is_derived(name) || !collection_has_base(name, base))
            continue;
        if (n + strlen(", ") + strlen(name) + sizeof ", ..." > NAMES_TEXT_MAX) {
            snprintf(out + n, NAMES_TEXT_MAX - n, ", ...");
            return;
        }
        n += (size_t)snprintf(out + n, NAMES_TEXT_MAX - n, ", %s", name);
    }
}

static const char *users_of(enum collection_role role)
{
    if (role == COLLECTION_JOURNAL_DATA)
        return "disks";
    return role == COLLECTION_FS ? "file systems" : "buckets";
}

int derived_check_choice(struct policies *policies, enum collection_role role, const char *collection, char *why, size_t why_cap)
{
    struct journal_collections bases = bases_of(policies);
    const char *base = base_for(&bases, role);
    bool has_role = collection_has_base(collection, base);
    char valid[NAMES_TEXT_MAX];

    if (has_role && (!collection_is_derived(collection) || policy_find(policies, collection) != NULL))
        return 0;
    list_valid_names(policies->raft, base, valid);
    snprintf(why, why_cap,
             "collection '%.100s' %s%s; valid names: %s. To add one, run `dfs collection set %.64s@NAME` with its "
             "settings",
             collection, has_role ? "has no policy" : "is not for ", has_role ? "" : users_of(role), valid, base);
    return DFS_ENOTFOUND;
}

/* A bucket, subvolume or disk goes on naming a collection whose policy was removed, or lost with the Raft log. */
bool derived_takes_assigns(const struct topology *t, const char *collection)
{
    return collection_is_derived(collection) && topology_collection_role(t, collection) != COLLECTION_USER;
}
