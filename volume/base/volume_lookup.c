/* A small hash table for each loop, and the asker that all of them share. */
#include "volume/base/volume_lookup.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/name_cache.h"
#include "net/pb/master.pb-c.h"
#include "net/wire_phrases.h"

#define BUCKETS 1024u

struct ask {
    struct loop_msg msg;
    struct work work;
    struct volume_lookup *from;
    struct volume_lookup_asker *asker;
    uint32_t volume_id;
    int rc;
    bool old; /* from before the master fell silent */
    bool is_partial; /* a server is left out only because its name has no result yet */
    struct volume_locations *found;
};

/* The calls for one ask, to one master after the other.  The first answer counts. */
struct round {
    struct ask *ask; /* NULL once it is answered */
    uint64_t tried;
    uint32_t calls; /* under way */
    struct loop_timer next;
};

/* The last answer for a volume. */
struct known {
    uint32_t volume_id;
    struct volume_locations *locations; /* NULL = free */
};

struct entry {
    struct entry *next;
    uint32_t volume_id;
    bool asking;
    bool forget; /* forgotten while asked: the answer is handed out and not kept */
    uint64_t got_ms, until_ms;
    struct volume_locations *locations;
    struct volume_lookup_wait *waiting;
};

struct volume_lookup {
    struct loop *loop;
    struct volume_lookup_asker *asker;
    uint32_t count;
    struct entry *bucket[BUCKETS];
};

struct volume_lookup_asker {
    struct loop *control;
    struct work_pool *pool;
    volume_lookup_channel_fn *channel;
    void *arg;
    uint64_t silent_until_ms; /* the master did not answer */
    uint64_t new_until_ms;    /* it may not have heard of all servers yet */
    struct known known[VOLUME_LOOKUP_ENTRIES_MAX]; /* by id; volumes that share a place take it from each other */
};

/* ---- the asker ---- */
int volume_lookup_asker_new(struct loop *control, struct work_pool *pool, volume_lookup_channel_fn *channel, void *arg,
                            struct volume_lookup_asker **out)
{
    struct volume_lookup_asker *a = calloc(1, sizeof *a);
    if (a == NULL)
        return DFS_ENOMEM;
    a->control = control;
    a->pool = pool;
    a->channel = channel;
    a->arg = arg;
    *out = a;
    return 0;
}

void volume_lookup_asker_free(struct volume_lookup_asker *a)
{
    for (uint32_t i = 0; a != NULL && i < VOLUME_LOOKUP_ENTRIES_MAX; i++)
        free(a->known[i].locations);
    free(a);
}

/* ---- what is known ---- */
static size_t locations_bytes(const struct volume_locations *at)
{
    return sizeof *at + at->count * sizeof at->v[0];
}

static struct volume_locations *locations_copy(const struct volume_locations *at)
{
    struct volume_locations *copy = malloc(locations_bytes(at));
    if (copy != NULL)
        memcpy(copy, at, locations_bytes(at));
    return copy;
}

static struct known *known_place(const struct ask *q)
{
    return &q->asker->known[q->volume_id % VOLUME_LOOKUP_ENTRIES_MAX];
}

static uint32_t known_count(const struct ask *q)
{
    const struct known *k = known_place(q);
    return k->locations != NULL && k->volume_id == q->volume_id ? k->locations->count : 0;
}

static void know(struct ask *q)
{
    struct known *k = known_place(q);
    if (q->found->count == 0 || q->is_partial)
        return;
    free(k->locations);
    k->volume_id = q->volume_id;
    k->locations = locations_copy(q->found);
}

/* Whether there is an answer from before. */
static bool recall(struct ask *q)
{
    struct volume_locations *copy = known_count(q) > 0 ? locations_copy(known_place(q)->locations) : NULL;
    if (copy == NULL)
        return false;
    copy->no_such_volume = q->found != NULL && q->found->no_such_volume;
    free(q->found);
    q->found = copy;
    q->old = true;
    return true;
}

static void on_response(struct loop_msg *msg);

static void send_back(struct ask *q, int rc)
{
    q->rc = rc;
    q->msg.run = on_response;
    loop_post(q->from->loop, &q->msg);
}

/* Whether the response names only some of the servers of the last one.  If it names another, the volume has moved since. */
static bool is_part_of_known(const struct ask *q)
{
    uint32_t count = known_count(q);
    for (uint32_t i = 0; i < q->found->count; i++) {
        uint32_t k = 0;
        while (k < count && strcmp(known_place(q)->locations->v[k].url, q->found->v[i].url) != 0)
            k++;
        if (k == count)
            return false;
    }
    return q->found->count < count;
}

static void send_found(struct ask *q)
{
    struct volume_lookup_asker *a = q->asker;
    uint64_t now = loop_now_ms(a->control);
    a->silent_until_ms = 0;
    if (now >= a->new_until_ms || !is_part_of_known(q) || !recall(q))
        know(q);
    else
        q->found->fewer = true;
    send_back(q, 0);
}

void volume_lookup_master_is_new(struct volume_lookup_asker *a)
{
    a->silent_until_ms = 0;
    a->new_until_ms = loop_now_ms(a->control) + VOLUME_LOOKUP_NEW_MS;
}

static void no_answer(struct ask *q)
{
    q->asker->silent_until_ms = loop_now_ms(q->asker->control) + VOLUME_LOOKUP_SILENCE_MS;
    send_back(q, recall(q) ? 0 : DFS_EUNAVAILABLE);
}

static bool is_numeric(const char *host)
{
    struct in_addr v4;
    struct in6_addr v6;
    return inet_pton(AF_INET, host, &v4) == 1 || inet_pton(AF_INET6, host, &v6) == 1;
}

static void run_resolve(struct work *w)
{
    struct ask *q = CONTAINER_OF(w, struct ask, work);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < q->found->count; i++) {
        struct volume_location *v = &q->found->v[i];
        int rc = addr_look_up_briefly(&v->addr);
        q->is_partial |= rc != 0 && rc != DFS_ENOTFOUND;
        if (rc != 0)
            continue; /* a name that nobody knows: as if that server were down */
        q->found->v[kept++] = *v;
    }
    q->found->count = kept;
}

static void done_resolve(struct work *w)
{
    send_found(CONTAINER_OF(w, struct ask, work));
}

static bool add_location(struct volume_locations *to, const MasterPb__Location *from)
{
    struct volume_location *v = &to->v[to->count];
    bool numeric = false;
    memset(v, 0, sizeof *v);
    if (addr_parse(bytes_str(from->url), &v->addr) != 0)
        return true;
    if (from->grpc_port != 0 && from->grpc_port <= UINT16_MAX)
        v->addr.grpc_port = (uint16_t)from->grpc_port;
    snprintf(v->url, sizeof v->url, "%s", from->url);
    snprintf(v->public_url, sizeof v->public_url, "%s", from->public_url);
    snprintf(v->data_center, sizeof v->data_center, "%s", from->data_center);
    numeric = is_numeric(v->addr.host);
    to->count++;
    return numeric;
}

static void take_reply(struct ask *q, const MasterPb__LookupVolumeResponse__VolumeIdLocation *at)
{
    size_t n = at->n_locations < VOLUME_LOOKUP_LOCATIONS_MAX ? at->n_locations : VOLUME_LOOKUP_LOCATIONS_MAX;
    q->found = malloc(sizeof *q->found + n * sizeof q->found->v[0]);
    if (q->found == NULL) {
        send_back(q, DFS_ENOMEM);
        return;
    }
    q->found->count = 0;
    q->found->fewer = false;
    q->found->no_such_volume = n == 0 && strstr(at->error, WIRE_UNAVAILABLE) == NULL;
    bool numeric = true;
    for (size_t i = 0; i < n; i++)
        numeric &= add_location(q->found, at->locations[i]);
    if (numeric) {
        send_found(q);
        return;
    }
    q->work = (struct work){.loop = q->asker->control, .run = run_resolve, .done = done_resolve};
    work_submit(q->asker->pool, &q->work);
}

static grpc_unary_cb on_reply;

static bool ask_next_master(struct round *r)
{
    struct volume_lookup_asker *a = r->ask->asker;
    MasterPb__LookupVolumeRequest req = MASTER_PB__LOOKUP_VOLUME_REQUEST__INIT;
    char text[16];
    char *ids[1] = {text};
    snprintf(text, sizeof text, "%u", r->ask->volume_id);
    req.n_volume_or_file_ids = 1;
    req.volume_or_file_ids = ids;
    for (struct grpc_channel *ch; (ch = a->channel(a->arg, &r->tried)) != NULL;)
        if (grpc_unary(ch, "/master_pb.Seaweed/LookupVolume", &req.base, &master_pb__lookup_volume_response__descriptor,
                       VOLUME_LOOKUP_DEADLINE_MS, on_reply, r) == 0)
            return true;
    return false;
}

static void round_step(void *arg)
{
    struct round *r = arg;
    if (r->ask != NULL && ask_next_master(r)) {
        r->calls++;
        loop_timer_set(&r->next, VOLUME_LOOKUP_NEXT_MS);
    }
    if (r->calls > 0)
        return;
    if (r->ask != NULL)
        no_answer(r->ask);
    loop_timer_release(&r->next);
    free(r);
}

static void on_reply(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *response)
{
    struct round *r = arg;
    const MasterPb__LookupVolumeResponse *m = (const MasterPb__LookupVolumeResponse *)response;
    r->calls--;
    if (r->ask != NULL && status == GRPC_OK && m->n_volume_id_locations > 0) {
        take_reply(r->ask, m->volume_id_locations[0]);
        r->ask = NULL;
    }
    round_step(r);
}

static void on_ask(struct loop_msg *msg)
{
    struct ask *q = CONTAINER_OF(msg, struct ask, msg);
    if (loop_now_ms(q->asker->control) < q->asker->silent_until_ms && recall(q)) {
        send_back(q, 0);
        return;
    }
    struct round *r = calloc(1, sizeof *r);
    if (r == NULL) {
        send_back(q, DFS_ENOMEM);
        return;
    }
    r->ask = q;
    loop_timer_init(&r->next, q->asker->control, round_step, r);
    round_step(r);
}

/* ---- the cache ---- */
int volume_lookup_new(struct loop *loop, struct volume_lookup_asker *asker, struct volume_lookup **out)
{
    struct volume_lookup *l = calloc(1, sizeof *l);
    if (l == NULL)
        return DFS_ENOMEM;
    l->loop = loop;
    l->asker = asker;
    *out = l;
    return 0;
}

void volume_lookup_free(struct volume_lookup *l)
{
    if (l == NULL)
        return;
    for (uint32_t i = 0; i < BUCKETS; i++) {
        while (l->bucket[i] != NULL) {
            struct entry *e = l->bucket[i];
            l->bucket[i] = e->next;
            free(e->locations);
            free(e);
        }
    }
    free(l);
}

static struct entry **find(struct volume_lookup *l, uint32_t volume_id)
{
    struct entry **at = &l->bucket[volume_id % BUCKETS];
    while (*at != NULL && (*at)->volume_id != volume_id)
        at = &(*at)->next;
    return at;
}

static void drop(struct volume_lookup *l, struct entry **at)
{
    struct entry *e = *at;
    *at = e->next;
    l->count--;
    free(e->locations);
    free(e);
}

/* Makes room: one bucket's idle entries, starting behind the newcomer. */
static void evict(struct volume_lookup *l, uint32_t from)
{
    for (uint32_t i = 0; i < BUCKETS && l->count >= VOLUME_LOOKUP_ENTRIES_MAX; i++) {
        struct entry **at = &l->bucket[(from + 1 + i) % BUCKETS];
        while (*at != NULL) {
            if (!(*at)->asking)
                drop(l, at);
            else
                at = &(*at)->next;
        }
    }
}

static struct entry *entry_of(struct volume_lookup *l, uint32_t volume_id)
{
    struct entry **at = find(l, volume_id);
    if (*at != NULL)
        return *at;
    if (l->count >= VOLUME_LOOKUP_ENTRIES_MAX)
        evict(l, volume_id % BUCKETS);
    struct entry *e = calloc(1, sizeof *e);
    if (e == NULL)
        return NULL;
    e->volume_id = volume_id;
    e->next = l->bucket[volume_id % BUCKETS];
    l->bucket[volume_id % BUCKETS] = e;
    l->count++;
    return e;
}

int volume_lookup_get(struct volume_lookup *l, uint32_t volume_id, struct volume_lookup_wait *w,
                      const struct volume_locations **out)
{
    struct entry *e = entry_of(l, volume_id);
    if (e == NULL)
        return DFS_ENOMEM;
    if (e->locations != NULL && !e->asking && loop_now_ms(l->loop) < e->until_ms) {
        *out = e->locations;
        return 0;
    }
    if (!e->asking) {
        struct ask *q = calloc(1, sizeof *q);
        if (q == NULL)
            return DFS_ENOMEM;
        q->from = l;
        q->asker = l->asker;
        q->volume_id = volume_id;
        q->msg.run = on_ask;
        e->asking = true;
        e->forget = false;
        loop_post(l->asker->control, &q->msg);
    }
    w->next = e->waiting;
    e->waiting = w;
    return DFS_EAGAIN;
}

void volume_lookup_forget(struct volume_lookup *l, uint32_t volume_id)
{
    struct entry **at = find(l, volume_id);
    if (*at == NULL)
        return;
    if ((*at)->asking)
        (*at)->forget = true;
    else
        (*at)->until_ms = 0;
}

void volume_lookup_keep_fresh(struct volume_lookup *l, uint32_t volume_id)
{
    struct entry *e = *find(l, volume_id);
    if (e != NULL)
        e->until_ms = min_u64(e->until_ms, e->got_ms + VOLUME_LOOKUP_FRESH_MS);
}

static uint64_t lives_ms(const struct ask *q)
{
    if (q->old)
        return VOLUME_LOOKUP_OLD_TTL_MS;
    return q->found->count == 0 || q->is_partial ? VOLUME_LOOKUP_MISS_TTL_MS : VOLUME_LOOKUP_TTL_MS;
}

static void on_response(struct loop_msg *msg)
{
    struct ask *q = CONTAINER_OF(msg, struct ask, msg);
    struct volume_lookup *l = q->from;
    struct entry *e = *find(l, q->volume_id);
    CHECK(e != NULL); /* asking entries are never evicted */
    struct volume_lookup_wait *w = e->waiting;
    struct volume_locations none = {.count = 0};
    int rc = q->rc;
    e->waiting = NULL;
    e->asking = false;
    if (rc == 0) {
        free(e->locations);
        e->locations = q->found;
        e->got_ms = loop_now_ms(l->loop);
        e->until_ms = e->forget ? 0 : loop_now_ms(l->loop) + lives_ms(q);
    } else {
        free(q->found);
    }
    free(q);
    /* Kept as asking meanwhile: a waiter that looks up again must not have this entry evicted or replaced under the others. */
    uint32_t volume_id = e->volume_id;
    struct volume_locations *at = rc == 0 ? e->locations : &none;
    e->asking = true;
    e->forget = false;
    while (w != NULL) {
        struct volume_lookup_wait *next = w->next;
        w->done(w, rc, at);
        w = next;
    }
    e->asking = false;
    if (e->forget) /* by one of those who got it */
        e->until_ms = 0;
    if (e->waiting != NULL) { /* somebody asked for more while we answered */
        struct volume_lookup_wait *late = e->waiting;
        const struct volume_locations *again;
        e->waiting = NULL;
        while (late != NULL) {
            struct volume_lookup_wait *next = late->next;
            int got = volume_lookup_get(l, volume_id, late, &again);
            if (got != DFS_EAGAIN)
                late->done(late, got, got == 0 ? again : &none);
            late = next;
        }
    }
}
