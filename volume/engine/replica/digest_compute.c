/* Recomputes the digest from the files while writes continue. It reads what was live at the start, and adds the changes since. */
#include "needle/err.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/replica/replica_view.h"

#define PACE_BYTES (1u << 20)
#define UNREADABLE_MAX 4096u

struct sum {
    struct replica_view view;
    struct digest_watch watch;
    uint64_t error[DIGEST_BUCKETS]; /* digest of the files at the start, minus the stored digest */
    uint64_t unseen;                /* needles that were live at the start and are not read yet */
    uint64_t may_salvage;           /* how many more unreadable records are tolerated */
    int (*pace)(void *arg, uint64_t bytes);
    void *arg;
    int rc;
    bool differed;
};

static int begin_on_writer(struct volume *v, void *arg)
{
    struct sum *s = arg;
    struct needle_map_stats stats;
    int rc = replica_view_advance(&s->view);

    if (rc != 0)
        return rc;
    needle_map_stats(s->view.gen->map, &stats);
    s->unseen = stats.live_count;
    s->may_salvage = min_u64(stats.live_count / 2, UNREADABLE_MAX);
    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        s->error[i] = -v->digest_state->kept.buckets[i];
    s->watch.dat_bytes = v->append_pos;
    s->watch.next = v->digest_state->watches;
    v->digest_state->watches = &s->watch;
    return 0;
}

/* Returns DFS_ENOTFOUND if the record was dead at the start. The writer marks a record as replaced before it changes the map, so
 * the map is checked first. */
static int check_was_live(struct sum *s, const struct idx_row *row)
{
    struct needle_value then;
    struct idx_row now;
    int rc = replica_view_find(&s->view, row->key, &now);

    if (rc == 0 ? now.offset.units8 == row->offset.units8 : rc != DFS_ENOTFOUND)
        return rc;
    epoch_online(s->view.epoch);
    rc = needle_map_get(s->watch.replaced, row->key, &then);
    epoch_offline(s->view.epoch);
    return rc == 0 && then.offset.units8 == row->offset.units8 ? 0 : DFS_ENOTFOUND;
}

static int report_progress(struct sum *s)
{
    uint64_t bytes = s->view.reader.read_bytes;

    s->view.reader.read_bytes = 0;
    return s->pace != NULL && bytes > 0 ? s->pace(s->arg, bytes) : 0;
}

/* Without a digest no replica can be rebuilt. A bad sector must not cause that, but a disk that returns nothing should. */
static int read_version(struct sum *s, const struct idx_row *row, struct version_id *out)
{
    struct version_reader salvager = {.gen = s->view.gen, .salvages = true};
    int rc = version_read(&s->view.reader, row, out);

    if (rc != DFS_EIO || s->may_salvage == 0)
        return rc;
    s->may_salvage--;
    rc = version_read(&salvager, row, out);
    version_reader_release(&salvager);
    return rc;
}

static int add_entry(void *arg, const struct idx_row *row)
{
    struct sum *s = arg;
    struct version_id id;
    int rc = idx_row_deletes(row) ? DFS_ENOTFOUND : check_was_live(s, row);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    rc = read_version(s, row, &id);
    if (rc != 0)
        return rc;
    s->error[digest_bucket_of(row->key)] += version_hash(&id, s->view.inherited_ns);
    s->unseen--;
    return s->view.reader.read_bytes >= PACE_BYTES ? report_progress(s) : 0;
}

static void correct(struct digest_state *state, struct sum *s)
{
    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++) {
        s->differed |= state->kept.summed && s->error[i] != 0;
        digest_state_adjust(state, i, s->error[i]);
        /* Concurrent computations must not apply the same correction again. */
        for (struct digest_watch *w = state->watches; w != NULL; w = w->next)
            w->corrected[i] += s->error[i];
    }
    if (state->kept.summed && !s->differed)
        return;
    state->kept.summed = true;
    state->changes++;
    atomic_store(&state->unsaved, true);
    digest_state_publish(state);
}

static int end_on_writer(struct volume *v, void *arg)
{
    struct sum *s = arg;
    struct digest_watch **link = &v->digest_state->watches;

    while (*link != &s->watch)
        link = &(*link)->next;
    *link = s->watch.next;
    if (s->rc != 0 || s->watch.rc != 0)
        return s->rc != 0 ? s->rc : s->watch.rc;
    if (volume_gen_peek(v) != s->view.gen)
        return DFS_EUNAVAILABLE;
    if (s->unseen != 0)
        return DFS_ECORRUPT;
    for (uint32_t i = 0; i < DIGEST_BUCKETS; i++)
        s->error[i] -= s->watch.corrected[i];
    correct(v->digest_state, s);
    return 0;
}

int store_replica_compute_digest(struct store *s, uint32_t volume_id, int (*pace)(void *arg, uint64_t bytes), void *arg,
                                 bool *differed)
{
    struct sum sum = {.pace = pace, .arg = arg};
    struct volume *v;
    int rc = replica_view_open(s, volume_id, &sum.view);

    if (rc != 0)
        return rc;
    v = sum.view.volume;
    rc = needle_map_memory_new(v->shared->epoch, v->offset_width, 0, &sum.watch.replaced);
    if (rc == 0)
        rc = volume_try_on_writer(v, begin_on_writer, &sum);
    if (rc == 0) {
        sum.rc = replica_view_each_entry(&sum.view, 0, sum.view.entry_count, add_entry, &sum);
        if (sum.rc == 0)
            sum.rc = report_progress(&sum);
        rc = volume_on_writer(v, end_on_writer, &sum);
    }
    if (differed != NULL)
        *differed = sum.differed;
    needle_map_free(sum.watch.replaced);
    replica_view_close(&sum.view);
    return rc;
}
