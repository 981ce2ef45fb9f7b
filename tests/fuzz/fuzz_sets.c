/* Fuzzes dfs.sets and the replica sets and shard sets in it. An accepted set survives a round trip through its message. */
#include <stdlib.h>

#include "needle/check.h"
#include "volume/sets/member_locations.h"
#include "volume/sets/set_file.h"
#include "volume/sets/shard_table.h"

#define PLACES 64u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t learn(struct member_locations *all, const DfsPb__SetUpdate *set_update, struct member_location **known)
{
    size_t n = 0;

    for (; n < set_update->n_locations && n < PLACES; n++) {
        struct addr_sockets numeric;
        struct addr a;

        if (addr_parse(bytes_str(set_update->locations[n]->url), &a) == 0 && addr_sockets(&a, false, &numeric) != 0)
            break; /* no name server is asked */
        if (member_locations_learn(all, set_update->locations[n], true, &known[n]) != 0)
            break;
    }
    return n;
}

static void there_and_back(struct member_locations *all, const struct members *m)
{
    struct set_list list = {0};
    struct member_location *known[PLACES];
    struct members *again;

    set_list_add(&list, 1, m);
    DfsPb__SetUpdate set_update = set_list_news(&list);
    CHECK(members_from_message(set_update.sets[0], known, learn(all, &set_update, known), &again) == 0 && members_equal(m, again));
    free(again);
    set_list_release(&list);
}

/* Takes ownership of r. */
static void shard_set_there_and_back(struct member_locations *all, struct known_shard_set *r)
{
    static struct shard_table table;
    struct set_list list = {0};
    struct member_location *known[PLACES];
    struct known_shard_set *again;
    struct shard_set_info info;

    known_shard_set_list(r, &list);
    DfsPb__SetUpdate set_update = set_list_news(&list);
    CHECK(known_shard_set_from_message(set_update.shard_sets[0], known, learn(all, &set_update, known), &again) == 0);
    shard_table_init(&table);
    CHECK(known_shard_set_equal(r, again) && shard_table_put(&table, r) == 0 && shard_table_look_up(&table, r->id, &info));
    shard_table_remove(&table, r);
    shard_table_release(&table);
    free(again);
    set_list_release(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes body = bytes_of(data, size);
    struct member_locations all = {.count = 0};
    struct member_location *known[PLACES];
    uint64_t serial;

    (void)set_file_decode(body, &serial, &body); /* else all of it is the body: no checksum is found by chance */
    DfsPb__SetFile *kept = (DfsPb__SetFile *)grpc_unpack(&dfs_pb__set_file__descriptor, body);
    if (kept != NULL && kept->update != NULL) {
        size_t count = learn(&all, kept->update, known);
        struct known_shard_set *r;
        struct members *m;

        for (size_t i = 0; i < kept->update->n_sets && members_from_message(kept->update->sets[i], known, count, &m) == 0; i++) {
            there_and_back(&all, m);
            free(m);
        }
        for (size_t i = 0; i < kept->update->n_shard_sets; i++)
            if (known_shard_set_from_message(kept->update->shard_sets[i], known, count, &r) == 0)
                shard_set_there_and_back(&all, r);
    }
    dfs_pb__set_file__free_unpacked(kept, NULL);
    member_locations_release(&all);
    return 0;
}
