/* Parses allowlists into a canonical form, and keeps those of the process behind one lock. */
#include "net/auth/allowlist.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/whitelist.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

#define V4_BITS 96u /* of ::ffff:0:0/96, in which a whitelist keeps IPv4 */
#define V4(a, b, length)                                                                                                           \
    {                                                                                                                              \
        .ip = {[10] = 0xff, 0xff, (a), (b)}, .bits = V4_BITS + (length)                                                            \
    }

static struct whitelist_entry private_entries[] = {
    V4(127, 0, 8),    {{[15] = 1}, 128}, V4(10, 0, 8), V4(172, 16, 12),    V4(192, 168, 16),
    V4(169, 254, 16), V4(100, 64, 10),   {{0xfc}, 7},  {{0xfe, 0x80}, 10},
};
static const struct whitelist loopback = {private_entries, 2};
static const struct whitelist private_networks = {private_entries, ARRAY_LEN(private_entries)};

/* Zeroed, it is absent. */
struct list {
    struct whitelist entries; /* without duplicates; the networks of length 0 come first */
    uint32_t unnamed_count;   /* of those networks */
    bool has_private;
};

static const struct list default_list = {.has_private = true};

struct daemon_lists {
    struct list own, cluster, members;
    enum allowlist_source inherited;
    bool is_borrowed;
};

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct daemon_lists daemons[ALLOWLIST_OF_MASTER + 1];
static _Atomic uint64_t revision = 1;

/* ---- one list ---- */

static bool is_present(const struct list *l)
{
    return l->has_private || l->entries.n != 0;
}

static bool is_v4(const struct whitelist_entry *e)
{
    return e->bits >= V4_BITS && memcmp(e->ip, private_entries[0].ip, V4_BITS / 8) == 0;
}

static bool names_nobody(const struct whitelist_entry *e)
{
    return e->bits == (is_v4(e) ? V4_BITS : 0);
}

static int compare_entries(const void *a, const void *b)
{
    int order = names_nobody(b) - names_nobody(a);

    return order != 0 ? order : memcmp(a, b, sizeof(struct whitelist_entry));
}

/* Clears the bits after the prefix, so that all spellings of a network are equal. */
static void clear_host_bits(struct whitelist_entry *e)
{
    for (unsigned i = e->bits / 8; i < sizeof e->ip; i++)
        e->ip[i] &= i == e->bits / 8 ? (uint8_t)(0xff00 >> e->bits % 8) : 0;
}

static void sort_entries(struct list *l)
{
    struct whitelist *w = &l->entries;
    uint32_t kept = 0;

    for (uint32_t i = 0; i < w->n; i++)
        clear_host_bits(&w->v[i]);
    if (w->n != 0)
        qsort(w->v, w->n, sizeof *w->v, compare_entries);
    for (uint32_t i = 0; i < w->n; i++)
        if (kept == 0 || compare_entries(&w->v[kept - 1], &w->v[i]) != 0)
            w->v[kept++] = w->v[i];
    w->n = kept;
    while (l->unnamed_count < kept && names_nobody(&w->v[l->unnamed_count]))
        l->unnamed_count++;
}

/* The caller releases out->entries. */
static int parse(struct bytes text, struct list *out)
{
    struct text_buffer addresses = {0};

    *out = (struct list){0};
    if (text.n > ALLOWLIST_BYTES_MAX || (text.n != 0 && memchr(text.p, '\0', text.n) != NULL))
        return text.n > ALLOWLIST_BYTES_MAX ? DFS_ETOOBIG : DFS_EINVAL;
    for (struct bytes entry; bytes_split(&text, ',', &entry);) {
        entry = bytes_trim(entry);
        if (bytes_ieq(entry, BYTES_LIT(ALLOWLIST_PRIVATE)))
            out->has_private = true;
        else if (entry.n != 0)
            text_printf(&addresses, "%s%.*s", addresses.len != 0 ? "," : "", (int)entry.n, entry.p);
    }
    int rc = addresses.failed ? DFS_ENOMEM : whitelist_add(&out->entries, bytes_of(addresses.data, addresses.len), NULL);

    text_release(&addresses);
    sort_entries(out);
    return rc;
}

static void write_list(const struct list *l, struct text_buffer *out)
{
    char host[INET6_ADDRSTRLEN];

    if (l->has_private)
        text_printf(out, ALLOWLIST_PRIVATE);
    for (uint32_t i = 0; i < l->entries.n; i++) {
        const struct whitelist_entry *e = &l->entries.v[i];
        unsigned skipped_bits = is_v4(e) ? V4_BITS : 0;

        inet_ntop(is_v4(e) ? AF_INET : AF_INET6, e->ip + skipped_bits / 8, host, sizeof host);
        text_printf(out, "%s%s", i > 0 || l->has_private ? "," : "", host);
        if (e->bits != 8 * sizeof e->ip)
            text_printf(out, "/%u", e->bits - skipped_bits);
    }
}

static bool are_equal(const struct list *a, const struct list *b)
{
    return a->has_private == b->has_private && bytes_eq(bytes_of(a->entries.v, a->entries.n * sizeof *a->entries.v),
                                                        bytes_of(b->entries.v, b->entries.n * sizeof *b->entries.v));
}

/* Whether one of the entries from `first` up to `end` covers the address. */
static bool covers(const struct list *l, uint32_t first, uint32_t end, const struct sockaddr *address)
{
    return first < end && whitelist_allows(&(struct whitelist){l->entries.v + first, end - first}, address);
}

static enum allowlist_match match_list(const struct list *l, const struct sockaddr *address)
{
    if (covers(l, l->unnamed_count, l->entries.n, address))
        return ALLOWLIST_NAMES;
    if (address->sa_family == AF_UNSPEC)
        return l->unnamed_count != 0 ? ALLOWLIST_ADMITS : ALLOWLIST_REJECTS;
    return covers(l, 0, l->unnamed_count, address) || (l->has_private && whitelist_allows(&private_networks, address))
               ? ALLOWLIST_ADMITS
               : ALLOWLIST_REJECTS;
}

static enum allowlist_reach reach_of(const struct list *l)
{
    return l->unnamed_count != 0 ? ALLOWLIST_EVERYBODY : l->has_private ? ALLOWLIST_PRIVATE_NETWORKS : ALLOWLIST_ONLY_NAMED;
}

int allowlist_check(struct bytes text)
{
    struct list l;
    int rc = parse(text, &l), count = (int)l.entries.n + l.has_private;

    whitelist_release(&l.entries);
    return rc != 0 ? rc : count;
}

/* ---- changes ---- */

/* Takes `next`. */
static void replace_locked(struct list *l, struct list next)
{
    revision += !are_equal(l, &next);
    whitelist_release(&l->entries);
    *l = next;
}

static void set_inherited_locked(struct daemon_lists *lists, enum allowlist_source source)
{
    revision += lists->inherited != source;
    lists->inherited = source;
}

static int set_part(enum allowlist_daemon d, enum allowlist_part part, struct bytes text, bool is_borrowed)
{
    struct daemon_lists *lists = &daemons[d];
    struct list next;
    int rc = parse(text, &next);

    if (rc != 0)
        return rc;
    pthread_rwlock_wrlock(&lock);
    if (part == ALLOWLIST_PART_MEMBERS) {
        replace_locked(&lists->members, next);
    } else if (part == ALLOWLIST_PART_CLUSTER) {
        if (is_present(&next))
            replace_locked(&lists->cluster, next);
        else
            whitelist_release(&next.entries);
        set_inherited_locked(lists, is_present(&lists->cluster) ? ALLOWLIST_CLUSTER : ALLOWLIST_DEFAULT);
    } else {
        replace_locked(&lists->own, next);
        revision += lists->is_borrowed != is_borrowed;
        lists->is_borrowed = is_borrowed;
    }
    pthread_rwlock_unlock(&lock);
    return 0;
}

int allowlist_set_own(enum allowlist_daemon d, struct bytes text, bool is_borrowed)
{
    return set_part(d, ALLOWLIST_PART_OWN, text, is_borrowed);
}

int allowlist_inherit(enum allowlist_daemon d, struct bytes text)
{
    return set_part(d, ALLOWLIST_PART_CLUSTER, text, false);
}

int allowlist_set_members(enum allowlist_daemon d, struct bytes text)
{
    return set_part(d, ALLOWLIST_PART_MEMBERS, text, false);
}

void allowlist_do_without(enum allowlist_daemon d, enum allowlist_source source)
{
    pthread_rwlock_wrlock(&lock);
    if (!is_present(&daemons[d].cluster))
        set_inherited_locked(&daemons[d], source);
    pthread_rwlock_unlock(&lock);
}

void allowlist_release(enum allowlist_daemon d)
{
    pthread_rwlock_wrlock(&lock);
    whitelist_release(&daemons[d].own.entries);
    whitelist_release(&daemons[d].cluster.entries);
    whitelist_release(&daemons[d].members.entries);
    daemons[d] = (struct daemon_lists){0};
    revision++;
    pthread_rwlock_unlock(&lock);
}

/* ---- questions ---- */

static const struct list *cluster_list(const struct daemon_lists *lists)
{
    return is_present(&lists->cluster) ? &lists->cluster : &default_list;
}

/* Until the cluster has a list, that of the master in this process stands for it, as it has always guarded both daemons. */
static bool follows_master(const struct daemon_lists *lists)
{
    return lists->inherited != ALLOWLIST_CLUSTER && is_present(&daemons[ALLOWLIST_OF_MASTER].own);
}

static enum allowlist_source source_of(const struct daemon_lists *lists)
{
    return is_present(&lists->own) ? ALLOWLIST_OWN : follows_master(lists) ? ALLOWLIST_CLUSTER : lists->inherited;
}

static const struct list *list_in_effect(const struct daemon_lists *lists)
{
    return is_present(&lists->own) ? &lists->own : follows_master(lists) ? &daemons[ALLOWLIST_OF_MASTER].own : cluster_list(lists);
}

/* The daemon's lists, which stay as they are until end_reading(). */
static const struct daemon_lists *begin_reading(enum allowlist_daemon d)
{
    pthread_rwlock_rdlock(&lock);
    return &daemons[d];
}

/* Returns the result that was read. */
static unsigned end_reading(unsigned result)
{
    pthread_rwlock_unlock(&lock);
    return result;
}

uint64_t allowlist_revision(void)
{
    return revision;
}

void allowlist_write(enum allowlist_daemon d, enum allowlist_part part, struct text_buffer *out)
{
    const struct daemon_lists *lists = begin_reading(d);
    const struct list *parts[] = {
        [ALLOWLIST_PART_OWN] = &lists->own,
        [ALLOWLIST_PART_CLUSTER] = &lists->cluster,
        [ALLOWLIST_PART_MEMBERS] = &lists->members,
        [ALLOWLIST_PART_IN_EFFECT] = list_in_effect(lists),
    };

    write_list(parts[part], out);
    end_reading(0);
}

bool allowlist_is_borrowed(enum allowlist_daemon d)
{
    return end_reading(begin_reading(d)->is_borrowed);
}

enum allowlist_source allowlist_source(enum allowlist_daemon d)
{
    return end_reading(source_of(begin_reading(d)));
}

enum allowlist_source allowlist_inherited_source(enum allowlist_daemon d)
{
    return end_reading(begin_reading(d)->inherited);
}

static enum allowlist_match match_daemon(const struct daemon_lists *lists, const struct sockaddr *address)
{
    enum allowlist_source source = source_of(lists);

    if (source == ALLOWLIST_UNHEARD || source == ALLOWLIST_UNTOLD)
        return ALLOWLIST_ADMITS;
    const struct list *l = list_in_effect(lists);
    enum allowlist_match match = match_list(l, address);

    if (source == ALLOWLIST_AWAITED)
        return match == ALLOWLIST_REJECTS || whitelist_allows(&loopback, address) ? match : ALLOWLIST_WATCHES;
    if (match != ALLOWLIST_REJECTS || (source == ALLOWLIST_OWN && !l->has_private))
        return match;
    return covers(&lists->members, 0, lists->members.entries.n, address) ? ALLOWLIST_ADMITS : ALLOWLIST_REJECTS;
}

enum allowlist_match allowlist_match(enum allowlist_daemon d, const struct sockaddr *address)
{
    return end_reading(match_daemon(begin_reading(d), address));
}

bool allowlist_cluster_admits(enum allowlist_daemon d, const struct sockaddr *address)
{
    return end_reading(match_list(cluster_list(begin_reading(d)), address)) != ALLOWLIST_REJECTS;
}

enum allowlist_reach allowlist_reach(enum allowlist_daemon d)
{
    const struct daemon_lists *lists = begin_reading(d);
    enum allowlist_source source = source_of(lists);

    if (source == ALLOWLIST_UNHEARD || source == ALLOWLIST_UNTOLD)
        return end_reading(ALLOWLIST_EVERYBODY);
    return end_reading(reach_of(list_in_effect(lists)));
}

enum allowlist_reach allowlist_cluster_reach(enum allowlist_daemon d)
{
    return end_reading(reach_of(cluster_list(begin_reading(d))));
}
