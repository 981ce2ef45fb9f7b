/* The user's reads.  The journal remembers under which root each began, so that it deletes nothing that one of them may need. */
#include "gateway/journal/state.h"

#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

struct journal_read_state {
    struct journal_read *read;
    struct journal *journal; /* or NULL */
    uint64_t version;
    TAILQ_ENTRY(journal_read_state) link;
    struct fetch fetch;
};

static void on_fetched(struct fetch *f, int rc)
{
    struct journal_read *r = CONTAINER_OF(f, struct journal_read_state, fetch)->read;

    r->is_checked = f->is_verified;
    journal_read_cancel(r);
    r->done(r, rc);
}

static bool check(struct fetch *f)
{
    struct journal_read *r = CONTAINER_OF(f, struct journal_read_state, fetch)->read;

    return r->check != NULL && r->check(r);
}

int journal_read_start(const struct journal_client *client, struct journal *j, struct journal_read *r)
{
    CHECK(r->length > 0 && r->offset <= UINT32_MAX - JOURNAL_HEADER_BYTES);
    struct journal_read_state *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    r->state = s;
    s->read = r;
    s->journal = j;
    if (j != NULL) {
        s->version = j->reg.version;
        TAILQ_INSERT_TAIL(&j->reads, s, link);
    }
    s->fetch.req = (struct fetch_request){.fid = r->fid,
                                          .buffer = r->buffer,
                                          .offset = JOURNAL_HEADER_BYTES + r->offset,
                                          .length = r->length,
                                          .is_unverified = !r->verify,
                                          .batch = r->batch,
                                          .verify = check,
                                          .done = on_fetched};
    s->fetch.req.tenant = r->tenant;
    if (r->tenant == NULL && j != NULL)
        s->fetch.req.tenant = j->writer.tenant;
    journal_fetch_start(client->objects, &s->fetch);
    return 0;
}

void journal_read_cancel(struct journal_read *r)
{
    struct journal_read_state *s = r->state;

    if (s == NULL)
        return;
    if (s->journal != NULL) {
        TAILQ_REMOVE(&s->journal->reads, s, link);
        if (s->version != s->journal->reg.version)
            journal_wake(s->journal);
    }
    journal_fetch_release(&s->fetch);
    free(s);
    r->state = NULL;
}

void reads_verify(const struct journal *j)
{
    const struct journal_read_state *s;
    uint64_t version = 0;

    TAILQ_FOREACH(s, &j->reads, link) {
        CHECK(version <= s->version && s->version <= j->reg.version);
        version = s->version;
    }
}

uint64_t reads_oldest_version(const struct journal *j)
{
    return TAILQ_EMPTY(&j->reads) ? j->reg.version : TAILQ_FIRST(&j->reads)->version;
}

const struct fetch *reads_oldest(const struct journal *j)
{
    return TAILQ_EMPTY(&j->reads) ? NULL : &TAILQ_FIRST(&j->reads)->fetch;
}

void reads_stop(struct journal *j)
{
    struct journal_read_state *next;

    for (struct journal_read_state *s = TAILQ_FIRST(&j->reads); s != NULL; s = next) {
        next = TAILQ_NEXT(s, link);
        journal_read_cancel(s->read);
    }
}
