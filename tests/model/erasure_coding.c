/* The life of a coded volume (volume/encoding/DESIGN.md): encoding, re-encoding, decoding and retirement, while replicas are lost,
 * moved, cut off and restored from backups.  There is one file, the volume needs two replicas, and the code is 2+1.
 *
 * Claims: the file stays readable; no deleted or overwritten version returns; no replica serves with a stub into a deleted shard
 * set; and all work can finish.  In some trials a shard set once loses more than m shards.  If the file survives that in any copy,
 * the system must not destroy it.
 *
 * Only one replica has an unrepaired fault at a time.  Elections are not limited, and an entry that rests on reports may be
 * committed late or never.  A write reaches all replicas at once, and encoding is one step: erasure_replicas.c and
 * erasure_holders.c take those apart. */
#include <stdint.h>
#include <string.h>

#include "tests/model/explore.h"

enum { SERVERS_MAX = 3, REPLICAS = 2, SETS = 2 };

enum mistake {
    /* The rules within different bounds. */
    NONE,
    NONE_WITH_LOSS,
    NONE_WITH_MOVES,
    NONE_WITH_LOSS_AND_MOVES,
    NONE_WITH_TWO_FAULTS,
    /* Mistakes. */
    PROMOTES_UNWRITTEN,
    MATCHES_BY_KEY,
    STUBS_BY_CATALOG,
    TARGET_UNREPORTED,
    STALE_REPORTS,
    REPORTS_ALONE,
    NO_REPORTS,
    ONE_ROUND,
    UNFENCED_DELETE,
    NO_REOPEN,
    SERVES_CLOSED,
    SERVES_DELETED,
    ADMITS_ANY_SET,
    STUBS_TRAVEL,
    /* Mistakes that only the loss of a shard set reveals. */
    NO_CONFIRM,
    SWAPS_AT_START,
    RETIRES_WHILE_LOST,
    LOST_STAYS,
    DROP_WAITS,
    REMOVES_WHILE_LOST,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [NONE_WITH_LOSS] = {.name = "the rules with a lost shard set", .holds = true},
    [NONE_WITH_MOVES] = {.name = "the rules with a third server", .holds = true},
    [NONE_WITH_LOSS_AND_MOVES] = {.name = "the rules with both", .holds = true},
    [NONE_WITH_TWO_FAULTS] = {.name = "the rules with two faults", .holds = true, .wide_only = true},
    [PROMOTES_UNWRITTEN] = {.name = "promotes_unwritten"}, /* an incomplete shard set becomes current */
    [MATCHES_BY_KEY] = {.name = "matches_by_key"},         /* a conversion ignores the version in the catalog */
    [STUBS_BY_CATALOG] = {.name = "stubs_by_catalog"},     /* it adds a stub for a file that the replica has deleted */
    [TARGET_UNREPORTED] = {.name = "target_unreported"},   /* a report omits the target of a running conversion */
    [STALE_REPORTS] = {.name = "stale_reports"},           /* a report outlasts its generation */
    [REPORTS_ALONE] = {.name = "reports_alone"},           /* a replica reports before a peer has the generation */
    [NO_REPORTS] = {.name = "no_reports"},                 /* a retirement does not wait for reports */
    [ONE_ROUND] = {.name = "one_round"},                   /* an old set is deleted without being closed */
    [UNFENCED_DELETE] = {.name = "unfenced_delete"},       /* its deletion does not name the volume's generation */
    [NO_REOPEN] = {.name = "no_reopen"},                   /* a closed set that is in use stays closed */
    [SERVES_CLOSED] = {.name = "serves_closed"},           /* a replica passes its check with a closed set */
    [SERVES_DELETED] = {.name = "serves_deleted"},         /* it passes with a deleted set */
    [ADMITS_ANY_SET] = {.name = "admits_any_set"},         /* a copy is marked IN whichever set it uses */
    [STUBS_TRAVEL] = {.name = "stubs_travel"},             /* repair fetches a stub if both replicas use the same set */
    [NO_CONFIRM] = {.name = "no_confirm"},                 /* a conversion swaps its files without asking the holders */
    [SWAPS_AT_START] = {.name = "swaps_at_start"},         /* a start completes an interrupted swap */
    [RETIRES_WHILE_LOST] = {.name = "retires_while_lost"}, /* a set is deleted while the other cannot be decoded */
    [LOST_STAYS] = {.name = "lost_stays"},                 /* a set that cannot be decoded stays current */
    [DROP_WAITS] = {.name = "drop_waits"},                 /* giving up one set depends on the state of the other */
    [REMOVES_WHILE_LOST] = {.name = "removes_while_lost"}, /* a copy is removed while a set cannot be decoded */
    {0},
};
static enum mistake mistake;
static int servers;
static bool may_lose_set;

/* A shard set is named by a bit, so that names and masks mix.  All deleted sets share one name. */
enum { NO_SET = 0, DELETED_SET = 1 << SETS };
enum { WHOLE = NO_SET, CORRUPT = DELETED_SET << 1 }; /* the forms of a record; any other is a stub into that set */

enum listing { UNLISTED, NEXT, CURRENT, OLD, CLOSED };
enum encoding { UNWRITTEN, WRITTEN, FAILED };
enum damage { UNDAMAGED, DEGRADED, LOST };
enum version { NO_FILE, FIRST, SECOND };
enum role { NO_COPY, OUTSIDE, BACKFILLING, IN_SYNC };
enum run { STOPPED, STARTED, SERVING };
enum conversion { IDLE, COPYING, CONFIRMED };
enum entry { NO_ENTRY, PROMOTE, CLOSE, DELETE, ADMIT, TRIM };

struct shard_set {
    uint8_t listing, encoding, damage, version;
};

struct view {
    uint8_t current, usable, closed;
};

struct replica {
    uint8_t role, run, is_wiped;
    uint8_t is_restored; /* from a backup, and not checked since */
    uint8_t is_in_entry; /* the proposed entry is about this replica */
    uint8_t version, form, uses, fetched_stub;
    struct view view;
    uint8_t has_generation, has_lost_view;
    uint8_t conversion, target, catalog_version;
    uint8_t has_reported, reported_sets, reported_ready; /* what the leader has heard */
};

struct state {
    struct replica replicas[SERVERS_MAX];
    struct shard_set sets[SETS];
    uint8_t version; /* the last one that was acknowledged */
    uint8_t wants_code, entry, entry_set;
    uint8_t has_lost_set, is_excused; /* excused: the loss has destroyed the file */
    uint8_t faults_left, plans_left, writes_left;
};

/* ---- facts ---- */

static bool spend(uint8_t *left)
{
    if (*left == 0)
        return false;
    --*left;
    return true;
}

static uint8_t name_of(int id)
{
    return (uint8_t)(1 << id);
}

static int id_of(uint8_t name)
{
    return name >> 1;
}

static uint8_t listed_as(const struct state *z, enum listing listing)
{
    return (z->sets[0].listing == listing) | (z->sets[1].listing == listing) << 1;
}

static uint8_t usable(const struct state *z)
{
    return listed_as(z, CURRENT) | listed_as(z, OLD);
}

static bool is_decodable(const struct state *z, uint8_t name)
{
    return name != DELETED_SET && z->sets[id_of(name)].encoding == WRITTEN && z->sets[id_of(name)].damage != LOST;
}

static bool can_read(const struct state *z, const struct replica *r)
{
    return r->role != NO_COPY && !r->is_wiped && r->version == z->version && r->form != CORRUPT &&
           (r->form == WHOLE || is_decodable(z, r->form));
}

static bool is_served(const struct state *z)
{
    for (int i = 0; i < servers; i++)
        if (z->replicas[i].run == SERVING && can_read(z, &z->replicas[i]))
            return true;
    return false;
}

/* After the loss of a shard set, copies outside the replica set count too. */
static bool survives(const struct state *z)
{
    for (const struct replica *r = z->replicas; r < z->replicas + servers; r++)
        if ((z->has_lost_set ? r->uses != DELETED_SET : r->role == IN_SYNC) && can_read(z, r))
            return true;
    return z->version == NO_FILE;
}

static int count(const struct state *z, enum role role)
{
    int n = 0;

    for (int i = 0; i < servers; i++)
        n += z->replicas[i].role == role;
    return n;
}

static bool lacks_replica(const struct state *z)
{
    return count(z, IN_SYNC) + count(z, BACKFILLING) < REPLICAS;
}

/* Whether the replica itself has no unrepaired fault, whatever its shard set's state. */
static bool is_intact(const struct state *z, const struct replica *r)
{
    return r->role == IN_SYNC && !r->is_wiped && !r->is_restored && r->version == z->version && r->form != CORRUPT;
}

static bool is_reported_unused(const struct state *z, int id)
{
    for (const struct replica *r = z->replicas; r < z->replicas + servers; r++)
        if (r->role == IN_SYNC && (!r->has_reported || (r->reported_sets & name_of(id))))
            return mistake == NO_REPORTS;
    return true;
}

static bool may_remove_copy(const struct state *z)
{
    for (const struct replica *r = z->replicas; r < z->replicas + servers; r++)
        if (r->role == IN_SYNC && !r->reported_ready)
            return false;
    return (z->sets[0].damage != LOST && z->sets[1].damage != LOST) || mistake == REMOVES_WHILE_LOST;
}

static bool peer_has_generation(const struct state *z, int i)
{
    for (int peer = 0; peer < servers; peer++)
        if (peer != i && z->replicas[peer].role == IN_SYNC && z->replicas[peer].has_generation)
            return true;
    return false;
}

/* ---- the log ---- */

static bool raise_generation(struct state *z)
{
    for (struct replica *r = z->replicas; r < z->replicas + servers; r++) {
        r->has_generation = r->is_in_entry = r->reported_ready = false;
        if (mistake != STALE_REPORTS || r->role != IN_SYNC)
            r->has_reported = r->reported_sets = 0;
    }
    if (mistake != UNFENCED_DELETE || z->entry != DELETE)
        z->entry = z->entry_set = 0;
    return true;
}

static bool list_as(struct state *z, int id, enum listing listing)
{
    z->sets[id].listing = (uint8_t)listing;
    return raise_generation(z);
}

/* Replaces each name and mask m in the replicas by names[m]. */
static void rename_sets(struct state *z, const uint8_t names[CORRUPT + 1])
{
    for (struct replica *r = z->replicas; r < z->replicas + servers; r++) {
        r->form = names[r->form];
        r->uses = names[r->uses];
        r->fetched_stub = names[r->fetched_stub];
        r->view = (struct view){names[r->view.current], names[r->view.usable], names[r->view.closed]};
        r->target = names[r->target];
        r->reported_sets = names[r->reported_sets];
    }
}

/* The holders remove their files at once, which is the worst case. */
static bool delete_set(struct state *z, int id)
{
    uint8_t names[CORRUPT + 1];

    for (int mask = 0; mask <= CORRUPT; mask++)
        names[mask] = (uint8_t)(mask & name_of(id) ? (mask & ~name_of(id)) | DELETED_SET : mask);
    rename_sets(z, names);
    z->sets[id] = (struct shard_set){0};
    if (z->entry_set == name_of(id))
        z->entry = z->entry_set = 0;
    return raise_generation(z);
}

static bool propose(struct state *z, enum entry entry, uint8_t set)
{
    if (z->entry != NO_ENTRY)
        return false;
    z->entry = (uint8_t)entry;
    z->entry_set = set;
    return true;
}

static bool commit_entry(void *state, int node, int)
{
    struct state *z = state;
    int id = id_of(z->entry_set);

    if (node != 0 || z->entry == NO_ENTRY)
        return false;
    if (z->entry == PROMOTE && z->sets[1 - id].listing == CURRENT)
        z->sets[1 - id].listing = OLD;
    if (z->entry == PROMOTE || z->entry == CLOSE)
        return list_as(z, id, z->entry == PROMOTE ? CURRENT : CLOSED);
    if (z->entry == DELETE)
        return delete_set(z, id);
    for (struct replica *r = z->replicas; r < z->replicas + servers; r++) {
        if (r->is_in_entry && z->entry == TRIM) {
            *r = (struct replica){0};
        } else if (r->is_in_entry) {
            r->role = IN_SYNC;
            r->is_restored = false;
        }
    }
    return raise_generation(z);
}

static bool elect(void *state, int node, int)
{
    struct state *z = state;

    for (struct replica *r = z->replicas; r < z->replicas + servers; r++)
        r->has_reported = r->reported_sets = r->reported_ready = 0;
    return node == 0;
}

static bool lose_entry(void *state, int node, int way)
{
    struct state *z = state;

    if (z->entry == NO_ENTRY)
        return false;
    z->entry = z->entry_set = 0;
    for (int i = 0; i < servers; i++)
        z->replicas[i].is_in_entry = false;
    return elect(z, node, way);
}

/* ---- the leader's moves for a shard set ---- */

static bool begin_set(void *state, int node, int id)
{
    struct state *z = state;
    const struct shard_set *other = &z->sets[1 - id];
    bool is_needed = other->listing == UNLISTED ? id == 0 : other->listing == CURRENT && other->damage == LOST;

    return node == 0 && z->sets[id].listing == UNLISTED && z->wants_code && is_needed && list_as(z, id, NEXT);
}

static bool begin_optional_set(void *state, int node, int id)
{
    struct state *z = state;
    const struct shard_set *other = &z->sets[1 - id];

    return node == 0 && z->sets[id].listing == UNLISTED && z->wants_code && other->listing == CURRENT && other->damage != LOST &&
           spend(&z->plans_left) && list_as(z, id, NEXT);
}

static bool propose_for_set(void *state, int node, int id)
{
    struct state *z = state;
    const struct shard_set *s = &z->sets[id];

    if (node != 0)
        return false;
    if (s->listing == NEXT)
        return (s->encoding == WRITTEN || mistake == PROMOTES_UNWRITTEN) && propose(z, PROMOTE, name_of(id));
    if (s->listing == OLD)
        return is_reported_unused(z, id) && propose(z, mistake == ONE_ROUND ? DELETE : CLOSE, name_of(id));
    return s->listing == CLOSED && is_reported_unused(z, id) &&
           (z->sets[1 - id].damage != LOST || s->damage == LOST || mistake == RETIRES_WHILE_LOST) &&
           propose(z, DELETE, name_of(id));
}

static bool give_up_set(void *state, int node, int id)
{
    struct state *z = state;
    const struct shard_set *s = &z->sets[id], *other = &z->sets[1 - id];

    if (node != 0)
        return false;
    if (s->listing == NEXT && (s->encoding == FAILED || s->damage == LOST || !z->wants_code))
        return (mistake != DROP_WAITS || other->damage == UNDAMAGED) && delete_set(z, id);
    if (s->listing == CURRENT && (!z->wants_code || (s->damage == LOST && mistake != LOST_STAYS)))
        return (mistake != DROP_WAITS || other->listing == UNLISTED) && list_as(z, id, OLD);
    return false;
}

static bool reopen_set(void *state, int i, int id)
{
    struct state *z = state;

    return z->sets[id].listing == CLOSED && (z->replicas[i].reported_sets & name_of(id)) && mistake != NO_REOPEN &&
           list_as(z, id, OLD);
}

static bool rebuild_shard(void *state, int node, int id)
{
    struct shard_set *s = &((struct state *)state)->sets[id];

    if (node != 0 || s->damage != DEGRADED)
        return false;
    s->damage = UNDAMAGED;
    return true;
}

/* ---- the leader's moves for a replica ---- */

static bool mark_out(struct state *z, struct replica *r)
{
    r->role = OUTSIDE;
    r->run = r->run == STOPPED ? STOPPED : STARTED;
    r->fetched_stub = NO_SET;
    if (r->is_wiped)
        *r = (struct replica){0};
    return raise_generation(z);
}

static bool remove_member(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];
    bool is_useless =
        r->is_wiped || (r->has_reported && r->uses == DELETED_SET) || (r->role == IN_SYNC && r->version != z->version);

    return is_useless && (r->role == BACKFILLING || (r->role == IN_SYNC && count(z, IN_SYNC) > 1)) && mark_out(z, r);
}

static bool backfill(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->role != OUTSIDE || r->run != STARTED || !(lacks_replica(z) || (z->has_lost_set && !is_served(z) && can_read(z, r))))
        return false;
    r->role = BACKFILLING;
    return raise_generation(z);
}

static bool propose_for_replica(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    r->is_in_entry = true;
    if (r->role == BACKFILLING)
        return r->reported_ready && (!(r->reported_sets & ~usable(z)) || mistake == ADMITS_ANY_SET) && propose(z, ADMIT, NO_SET);
    return r->role == IN_SYNC && count(z, IN_SYNC) > REPLICAS && may_remove_copy(z) && propose(z, TRIM, NO_SET);
}

static bool quarantine(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->role != OUTSIDE || !(r->uses == DELETED_SET || (count(z, IN_SYNC) >= REPLICAS && may_remove_copy(z))))
        return false;
    *r = (struct replica){0};
    return true;
}

static bool copy_files(struct state *z, int i, int source, enum role role)
{
    const struct replica *from = &z->replicas[source];

    if (i >= servers || z->replicas[i].role != NO_COPY || from->run != SERVING || from->form == CORRUPT)
        return false;
    z->replicas[i] =
        (struct replica){.role = role, .run = STARTED, .version = from->version, .form = from->form, .uses = from->uses};
    return true;
}

static bool create_replica(void *state, int i, int source)
{
    return lacks_replica(state) && copy_files(state, i, source, OUTSIDE);
}

static bool move_replica(void *state, int i, int source)
{
    struct state *z = state;

    return spend(&z->faults_left) && !lacks_replica(z) && copy_files(z, i, source, BACKFILLING) && raise_generation(z);
}

/* ---- a replica ---- */

static bool end_conversion(struct replica *r)
{
    r->conversion = r->target = r->catalog_version = 0;
    return true;
}

static bool becomes_stub(const struct replica *r)
{
    return r->catalog_version != NO_FILE &&
           (r->catalog_version == r->version || mistake == (r->version == NO_FILE ? STUBS_BY_CATALOG : MATCHES_BY_KEY));
}

/* A corrupt record that the catalog lacks is copied as it is. */
static bool swap_files(struct replica *r)
{
    if (becomes_stub(r)) {
        r->form = r->target;
        r->version = r->catalog_version;
    } else if (r->form != CORRUPT) {
        r->form = WHOLE;
    }
    r->uses = r->target;
    return end_conversion(r);
}

static bool start(void *state, int i, int)
{
    struct replica *r = &((struct state *)state)->replicas[i];

    if (r->role == NO_COPY || r->is_wiped || r->run != STOPPED)
        return false;
    if (r->conversion == CONFIRMED && mistake == SWAPS_AT_START)
        swap_files(r);
    r->run = STARTED;
    return end_conversion(r);
}

static bool may_swap(const struct state *z, const struct replica *r)
{
    bool is_confirmed = r->target == NO_SET || (r->target != DELETED_SET && z->sets[id_of(r->target)].damage == UNDAMAGED);
    bool needs_shards = !becomes_stub(r) && r->version != NO_FILE && r->form != WHOLE && r->form != CORRUPT;

    return (is_confirmed || mistake == NO_CONFIRM) &&
           (!needs_shards || can_read(z, r) || (r->version == z->version && is_served(z)));
}

static bool convert(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->run == STOPPED)
        return false;
    if (r->conversion == CONFIRMED)
        return swap_files(r);
    if (r->conversion == COPYING) {
        r->conversion = CONFIRMED;
        return may_swap(z, r);
    }
    if (r->run != SERVING || r->uses == r->view.current || (r->view.current != NO_SET && !is_decodable(z, r->view.current)))
        return false;
    r->conversion = COPYING;
    r->target = r->view.current;
    r->catalog_version = r->target == NO_SET ? NO_FILE : z->sets[id_of(r->target)].version;
    return true;
}

static bool abandon_conversion(void *state, int i, int)
{
    struct replica *r = &((struct state *)state)->replicas[i];

    return r->conversion == COPYING && end_conversion(r);
}

static bool is_running_member(const struct replica *r)
{
    return r->role >= BACKFILLING && r->run != STOPPED;
}

static bool learn(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (!is_running_member(r) || r->has_generation)
        return false;
    r->has_generation = true;
    r->has_lost_view = false;
    r->view = (struct view){listed_as(z, CURRENT), usable(z), listed_as(z, CLOSED)};
    return true;
}

static bool report(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (!is_running_member(r) || !r->has_generation)
        return false;
    r->has_reported = true;
    r->reported_sets = r->uses | (mistake == TARGET_UNREPORTED ? NO_SET : r->target);
    r->reported_ready = r->version == z->version && r->form != CORRUPT && (r->role == BACKFILLING || r->run == SERVING);
    return r->role != IN_SYNC || count(z, IN_SYNC) == 1 || peer_has_generation(z, i) || mistake == REPORTS_ALONE;
}

/* The check after a start needs all in-sync members, and brings their view if that is newer. */
static bool check(void *state, int i, int with)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];
    const struct replica *peer = &z->replicas[with];

    if (r->role != IN_SYNC || r->run != STARTED || r->version != z->version)
        return false;
    if (with == i ? count(z, IN_SYNC) > 1 : peer->role != IN_SYNC)
        return false;
    for (int member = 0; member < servers; member++)
        if (z->replicas[member].role == IN_SYNC && z->replicas[member].run == STOPPED)
            return false;
    if (peer_has_generation(z, i)) {
        learn(z, i, 0);
    } else if (r->has_lost_view) {
        if (peer->has_lost_view)
            return false;
        r->has_lost_view = false;
        r->view = peer->view;
    }
    r->run = SERVING;
    r->is_restored = false;
    return !(r->uses & ~r->view.usable) || mistake == (r->uses & r->view.closed ? SERVES_CLOSED : SERVES_DELETED);
}

static bool encode(void *state, int i, int id)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (s->listing != NEXT || s->encoding != UNWRITTEN || z->replicas[i].run != SERVING || !is_served(z))
        return false;
    s->encoding = WRITTEN;
    s->version = z->replicas[i].version;
    return true;
}

static bool needs_record(const struct state *z, const struct replica *r)
{
    return is_running_member(r) && r->conversion != CONFIRMED &&
           (r->form == CORRUPT || (r->role == BACKFILLING && r->version != z->version));
}

static bool store_record(const struct state *z, struct replica *r, uint8_t form)
{
    r->version = z->version;
    r->form = form;
    r->fetched_stub = NO_SET;
    return true;
}

static bool fetch_record(void *state, int i, int)
{
    struct state *z = state;

    return needs_record(z, &z->replicas[i]) && is_served(z) && store_record(z, &z->replicas[i], WHOLE);
}

static bool fetch_stub(void *state, int i, int source)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (mistake != STUBS_TRAVEL || !needs_record(z, r))
        return false;
    if (r->fetched_stub != NO_SET)
        return store_record(z, r, r->fetched_stub);
    r->fetched_stub = r->uses;
    return z->replicas[source].run == SERVING && z->replicas[source].form == r->uses;
}

/* ---- clients, operators and faults ---- */

static bool write_file(void *state, int node, int deletes)
{
    struct state *z = state;
    bool is_accepted = false;

    if (node != 0 || z->version == NO_FILE || (z->version == SECOND && !deletes) || !spend(&z->writes_left))
        return false;
    z->version = deletes ? NO_FILE : SECOND;
    for (struct replica *r = z->replicas; r < z->replicas + servers; r++) {
        if (r->role < BACKFILLING)
            continue;
        if (r->run == STOPPED || r->conversion == CONFIRMED)
            return false;
        is_accepted |= r->run == SERVING;
        store_record(z, r, WHOLE);
    }
    return is_accepted;
}

static bool change_policy(void *state, int node, int)
{
    struct state *z = state;

    z->wants_code = !z->wants_code;
    return node == 0 && spend(&z->plans_left);
}

static bool crash(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (r->run == STOPPED || !spend(&z->faults_left))
        return false;
    r->run = STOPPED;
    r->fetched_stub = NO_SET;
    return r->conversion != COPYING || end_conversion(r);
}

/* Counts a fault that takes a member's data away, if all other members are intact. */
static bool count_fault(struct state *z, int i)
{
    int others = 0;

    if (!spend(&z->faults_left) || z->has_lost_set || z->replicas[i].role < BACKFILLING || z->replicas[i].is_wiped)
        return false;
    for (int other = 0; other < servers; other++) {
        if (other == i || z->replicas[other].role != IN_SYNC)
            continue;
        if (!is_intact(z, &z->replicas[other]))
            return false;
        others++;
    }
    return others > 0;
}

static bool cut_off(void *state, int i, int)
{
    struct state *z = state;

    return count_fault(z, i) && mark_out(z, &z->replicas[i]);
}

static bool lose_disk(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (!count_fault(z, i))
        return false;
    r->is_wiped = true;
    r->run = STOPPED;
    r->version = r->form = r->uses = r->fetched_stub = 0;
    return end_conversion(r);
}

/* The backup may hold any files that the replica could ever have had, and the leader does not notice. */
static bool restore(struct state *z, int i, int way, enum version version)
{
    struct replica *r = &z->replicas[i];
    uint8_t set = (uint8_t)(1 << way >> 1);
    const struct shard_set *s = set == NO_SET || set == DELETED_SET ? NULL : &z->sets[id_of(set)];

    if (!count_fault(z, i) || r->role != IN_SYNC || (s != NULL && s->listing < CURRENT))
        return false;
    r->run = STARTED;
    r->is_restored = r->has_lost_view = true;
    r->has_generation = r->fetched_stub = 0;
    r->view = (struct view){0};
    r->version = (uint8_t)version;
    r->uses = set;
    r->form = s == NULL || s->version == version ? set : WHOLE;
    return end_conversion(r);
}

static bool restore_first(void *state, int i, int way)
{
    return restore(state, i, way, FIRST);
}

static bool restore_second(void *state, int i, int way)
{
    return ((struct state *)state)->version != FIRST && restore(state, i, way, SECOND);
}

static bool corrupt(void *state, int i, int)
{
    struct state *z = state;
    struct replica *r = &z->replicas[i];

    if (!count_fault(z, i) || r->version == NO_FILE || r->run != SERVING || r->conversion == CONFIRMED)
        return false;
    r->form = CORRUPT;
    return true;
}

static bool damage_set(void *state, int node, int id)
{
    struct state *z = state;
    struct shard_set *s = &z->sets[id];

    if (s->encoding == WRITTEN && s->damage == UNDAMAGED)
        s->damage = DEGRADED;
    else if (s->listing == NEXT && s->encoding == UNWRITTEN)
        s->encoding = FAILED;
    else
        return false;
    return node == 0 && spend(&z->faults_left);
}

/* No design survives such a loss between a last check and the act that rests on it, so that moment is spared. */
static bool lose_set(void *state, int node, int id)
{
    struct state *z = state;

    if (node != 0 || !may_lose_set || z->has_lost_set || z->sets[id].encoding != WRITTEN || z->entry == TRIM || z->entry == DELETE)
        return false;
    for (int i = 0; i < servers; i++)
        if (z->replicas[i].conversion == CONFIRMED && z->replicas[i].run != STOPPED)
            return false;
    z->sets[id].damage = LOST;
    z->has_lost_set = true;
    z->writes_left = 0;
    z->is_excused = !survives(z);
    return true;
}

/* ---- the claims ---- */

static bool broken(const void *state)
{
    const struct state *z = state;

    for (const struct replica *r = z->replicas; r < z->replicas + servers; r++)
        if (r->run == SERVING && (r->version != z->version || r->form == DELETED_SET))
            return true;
    return !z->is_excused && !survives(z);
}

static bool is_settled(const void *state)
{
    const struct state *z = state;
    uint8_t current = listed_as(z, CURRENT);

    for (const struct replica *r = z->replicas; r < z->replicas + servers; r++)
        if (r->role != NO_COPY && (!is_intact(z, r) || r->run != SERVING || r->uses != current))
            return false;
    for (int id = 0; id < SETS; id++)
        if (z->sets[id].damage != UNDAMAGED || (z->sets[id].listing != CURRENT && z->sets[id].listing != UNLISTED))
            return false;
    return z->is_excused || (count(z, IN_SYNC) == REPLICAS && (current != NO_SET) == z->wants_code);
}

/* ---- equivalent states ---- */

static void forget(void *state)
{
    struct state *z = state;

    if (z->is_excused)
        *z = (struct state){.is_excused = true};
}

static void sort_replicas(struct state *z)
{
    for (int i = 1; i < servers; i++)
        for (int j = i; j > 0 && memcmp(&z->replicas[j - 1], &z->replicas[j], sizeof z->replicas[0]) < 0; j--) {
            struct replica r = z->replicas[j];

            z->replicas[j] = z->replicas[j - 1];
            z->replicas[j - 1] = r;
        }
}

static void exchange_sets(struct state *z)
{
    static const uint8_t names[CORRUPT + 1] = {0, 2, 1, 3, 4, 6, 5, 7, CORRUPT};
    struct shard_set first = z->sets[0];

    z->sets[0] = z->sets[1];
    z->sets[1] = first;
    z->entry_set = names[z->entry_set];
    rename_sets(z, names);
}

static void sort(void *state)
{
    struct state *z = state;

    if (z->sets[0].listing < z->sets[1].listing)
        exchange_sets(z);
    sort_replicas(z);
    if (z->sets[0].listing == z->sets[1].listing) {
        struct state mirrored = *z;

        exchange_sets(&mirrored);
        sort_replicas(&mirrored);
        if (memcmp(&mirrored, z, sizeof *z) > 0)
            *z = mirrored;
    }
}

static void begin(void *state, int chosen, bool wide)
{
    struct state *z = state;

    mistake = chosen;
    servers = chosen == NONE_WITH_MOVES || chosen == NONE_WITH_LOSS_AND_MOVES || chosen == REMOVES_WHILE_LOST ? 3 : 2;
    may_lose_set = chosen == NONE_WITH_LOSS || chosen == NONE_WITH_LOSS_AND_MOVES || chosen >= NO_CONFIRM;
    for (int i = 0; i < REPLICAS; i++)
        z->replicas[i] = (struct replica){.role = IN_SYNC, .run = SERVING, .version = FIRST, .has_generation = true};
    z->version = FIRST;
    z->wants_code = true;
    z->faults_left = chosen == NONE_WITH_TWO_FAULTS ? 2 : 1;
    z->plans_left = wide || servers == 2;
    z->writes_left = may_lose_set ? 0 : wide && servers == 2 ? 2 : 1;
}

int main(int argc, char **argv)
{
    static const struct move moves[] = {
        {"(leader) commits the proposed entry", 1, commit_entry},
        {"(leader) is replaced, and the proposed entry is lost", 1, lose_entry},
        {"(leader) begins shard set", SETS, begin_set},
        {"(leader) proposes to promote, close or delete shard set", SETS, propose_for_set},
        {"(leader) gives up shard set", SETS, give_up_set},
        {"(replica) has reported a closed set, so the leader reopens shard set", SETS, reopen_set},
        {"(leader) has a shard rebuilt in shard set", SETS, rebuild_shard},
        {"(replica) is lost, stale or broken, and is marked OUT", 1, remove_member},
        {"(replica) is backfilled", 1, backfill},
        {"(replica) is proposed for IN, or for removal", 1, propose_for_replica},
        {"(replica) is quarantined", 1, quarantine},
        {"(replica) is created from the files of", SERVERS_MAX, create_replica},
        {"(replica) starts", 1, start},
        {"(replica) begins to convert, gets the holders' confirmation, or swaps its files", 1, convert},
        {"(replica) abandons its conversion", 1, abandon_conversion},
        {"(replica) learns the present generation", 1, learn},
        {"(replica) reports", 1, report},
        {"(replica) passes its check with", SERVERS_MAX, check},
        {"(replica) encodes shard set", SETS, encode},
        {"(replica) fetches the whole record", 1, fetch_record},
        {"(replica) fetches or appends a stub from", SERVERS_MAX, fetch_stub},
        {0},
    };
    static const struct move outside_moves[] = {
        {"(leader) re-encodes into shard set", SETS, begin_optional_set},
        {"(replica) is the target of a move from", SERVERS_MAX, move_replica},
        {"(client) 0 overwrites, 1 deletes the file:", 2, write_file},
        {"(operator) turns the code on or off", 1, change_policy},
        {"(leader) is replaced", 1, elect},
        {"(replica) crashes", 1, crash},
        {"(replica) is cut off, and is marked OUT", 1, cut_off},
        {"(replica) loses its disk", 1, lose_disk},
        {"(replica) gets a backup of the first version; set 0 none, 1 or 2 listed, 3 deleted:", SETS + 2, restore_first},
        {"(replica) gets a backup of the second version; set 0 none, 1 or 2 listed, 3 deleted:", SETS + 2, restore_second},
        {"(replica) has its record corrupted", 1, corrupt},
        {"(holder) fails in shard set", SETS, damage_set},
        {"(holders) lose more than m shards of shard set", SETS, lose_set},
        {0},
    };
    struct model model = {sizeof(struct state), SERVERS_MAX, moves, trials, begin, broken, forget, sort};

    return explore_main_with_progress(&model, &(struct progress){outside_moves, is_settled}, argc, argv);
}
