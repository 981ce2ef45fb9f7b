/* A hash table of addresses by their text.  The pool's thread owns an entry's query until it sets `is_done`. */
#include "net/client/resolver.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/work.h"

#define BUCKETS     256u
#define THREADS_MAX 8u /* a name that is not known may hold one for long, and the others must not wait behind it */

struct name_query {
    struct work work;
    struct addr addr;
    int rc;
    atomic_bool is_done;
};

struct entry {
    struct addr addr;
    struct entry *next;
    struct name_query *query; /* in progress, or NULL */
    bool is_name, is_usable;
    int rc;            /* of the last query */
    uint64_t ended_ms; /* when its result was collected */
    size_t text_n;
    char text[];
};

struct resolver {
    struct loop *loop;
    struct http_client *http;
    struct work_pool *pool;
    uint32_t count;
    struct entry *last;
    struct entry *buckets[BUCKETS];
};

static void run_query(struct work *w)
{
    struct name_query *q = CONTAINER_OF(w, struct name_query, work);

    q->rc = addr_look_up(&q->addr);
    atomic_store(&q->is_done, true);
}

static int start_query(struct resolver *r, struct entry *e, bool blocks)
{
    int rc = blocks || r->pool != NULL ? 0 : work_pool_new_elastic("resolver", 1, THREADS_MAX, &r->pool);

    if (rc != 0)
        return rc;
    e->query = calloc(1, sizeof *e->query);
    if (e->query == NULL)
        return DFS_ENOMEM;
    e->query->addr = e->addr;
    e->query->work.run = run_query;
    e->query->work.adds_threads = !e->is_usable;
    if (blocks)
        run_query(&e->query->work);
    else
        work_submit(r->pool, &e->query->work);
    return 0;
}

/* An address that was resolved before stays usable when a refresh fails. */
static void collect_query(struct resolver *r, struct entry *e)
{
    if (e->query == NULL || !atomic_load(&e->query->is_done))
        return;
    e->rc = e->query->rc == DFS_EAGAIN ? DFS_EUNAVAILABLE : e->query->rc;
    if (e->rc == 0)
        e->rc = http_client_set_address(r->http, &e->addr, &e->query->addr);
    e->is_usable |= e->rc == 0;
    e->ended_ms = loop_now_ms(r->loop);
    free(e->query);
    e->query = NULL;
}

void resolver_touch(struct resolver *r, const struct addr *addr)
{
    struct entry *e = CONTAINER_OF((struct addr *)(uintptr_t)addr, struct entry, addr);

    if (!e->is_name)
        return;
    collect_query(r, e);
    if (!e->is_usable || e->query != NULL)
        return;
    uint64_t age_ms = loop_now_ms(r->loop) - e->ended_ms;
    if (age_ms >= RESOLVER_REFRESH_MS || (age_ms >= RESOLVER_UNREACHED_MS && http_client_is_unreached(r->http, addr)))
        (void)start_query(r, e, false);
}

static bool entry_is(const struct entry *e, struct bytes text)
{
    return bytes_eq(bytes_of(e->text, e->text_n), text);
}

static int find_or_add(struct resolver *r, struct bytes text, enum addr_role role, struct entry **out)
{
    struct addr_sockets sockets;
    uint32_t hash = 2166136261u;
    struct entry *e;

    for (size_t i = 0; i < text.n; i++)
        hash = (hash ^ (unsigned char)text.p[i]) * 16777619u;
    for (*out = r->buckets[hash % BUCKETS]; *out != NULL; *out = (*out)->next)
        if (entry_is(*out, text))
            return 0;
    if (r->count == RESOLVER_ADDRESSES_MAX)
        return DFS_EBUSY;
    e = calloc(1, sizeof *e + text.n);
    if (e == NULL)
        return DFS_ENOMEM;
    if (addr_parse(text, &e->addr) != 0) {
        free(e);
        return DFS_EINVAL;
    }
    e->addr.role = role;
    e->is_name = addr_sockets(&e->addr, false, &sockets) != 0;
    e->is_usable = !e->is_name;
    e->text_n = text.n;
    memcpy(e->text, text.p, text.n);
    e->next = r->buckets[hash % BUCKETS];
    r->buckets[hash % BUCKETS] = *out = e;
    r->count++;
    return 0;
}

int resolver_get(struct resolver *r, struct bytes text, enum addr_role role, uint64_t since_ms, struct addr **out)
{
    int rc = r->last != NULL && entry_is(r->last, text) ? 0 : find_or_add(r, text, role, &r->last);
    struct entry *e = r->last;

    if (rc != 0)
        return rc;
    resolver_touch(r, &e->addr);
    if (!e->is_usable && e->query == NULL && (e->rc == 0 || e->ended_ms < since_ms)) {
        rc = start_query(r, e, since_ms == RESOLVER_BLOCK);
        if (rc != 0)
            return rc;
        collect_query(r, e);
    }
    if (!e->is_usable)
        return e->query != NULL ? DFS_EAGAIN : e->rc;
    *out = &e->addr;
    return 0;
}

int resolver_new(struct loop *loop, struct http_client *http, struct resolver **out)
{
    struct resolver *r = calloc(1, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    r->loop = loop;
    r->http = http;
    *out = r;
    return 0;
}

void resolver_free(struct resolver *r)
{
    if (r == NULL)
        return;
    work_pool_free(r->pool);
    for (uint32_t i = 0; i < BUCKETS; i++) {
        for (struct entry *e = r->buckets[i], *next; e != NULL; e = next) {
            next = e->next;
            free(e->query);
            free(e);
        }
    }
    free(r);
}
