/* Fuzzes Raft log entries. What decodes must encode to the same bytes, and a snapshot must restore the state that the entries
 * produce.  The same bytes are also read as a file of policies and keys. */
#include "master/raft/fsm.h"
#include "master/raft/policy_file.h"
#include "needle/check.h"
#include "needle/crc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_as_policy_file(struct bytes in)
{
    struct fsm saved = {0};
    struct codec file = {0};

    codec_append(&file, in);
    codec_u32(&file, &(uint32_t){crc32c(0, in.p, in.n)});
    policy_file_decode(in, &saved);
    policy_file_decode(codec_written(&file), &saved);
    fsm_release(&saved);
    codec_release(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fsm state = {0}, again = {0};
    struct codec out = {0};
    struct entry e;

    if (entry_decode(bytes_of(data, size), &e) == 0) {
        entry_encode(&e, &out);
        CHECK(bytes_eq(codec_written(&out), bytes_of(data, size)));
        codec_release(&out);
    }
    if (size % 2 == 1) { /* sets need a feature version and locations, which random input rarely creates */
        fsm_apply(&state, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_LATEST});
        for (uint32_t number = 1; number <= 40; number++)
            fsm_apply(&state, &(struct entry){ENTRY_LOCATION, .location = {.number = number}});
    }
    fsm_apply_bytes(&state, bytes_of(data, size));
    for (uint32_t i = 0; i < state.plan_count; i++)
        CHECK(fsm_plan(&state, state.plans[i].volume_id) == &state.plans[i] && state.plans[i].volume_id <= state.ids.max_volume_id);
    for (uint32_t i = 0; i < state.lock_count; i++)
        CHECK(fsm_lock(&state, state.locks[i].name) == &state.locks[i]);
    for (struct set_record set = {0}; fsm_sets_next(&state.sets, set.volume_id, &set);)
        CHECK(set.generation != 0 && set_record_is_valid(&set));
    for (uint32_t id = 0; (id = fsm_shards_next_volume(&state.shards, id)) != 0;)
        for (struct shard_record r = {0}; fsm_shards_next(&state.shards, id, r.id, &r);)
            CHECK(r.generation != 0 && r.volume_id == id && shard_record_is_valid(&r));
    for (uint32_t i = 0; i < state.journals.count; i++)
        CHECK(fsm_journals_find(&state.journals, state.journals.all[i].reg.id) == &state.journals.all[i].reg);
    for (const struct collection_policy *p = state.policies.all; p != NULL && p < state.policies.all + state.policies.count; p++)
        CHECK(fsm_policies_find(&state.policies, fsm_collection_hash(p->collection)) == p && policy_sets(p, POLICY_SETTINGS));
    fsm_encode(&state, &out);
    CHECK(fsm_apply_bytes(&again, codec_written(&out)) == 0 && fsm_digest(&again) == fsm_digest(&state));
    codec_release(&out);
    fsm_release(&state);
    fsm_release(&again);
    read_as_policy_file(bytes_of(data, size));
    return 0;
}
