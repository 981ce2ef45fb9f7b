/* The rules that decide between the local version of a key and a peer's. */
#include "volume/repair/verdict.h"

static bool lives(const struct replica_entry *row)
{
    return row->kind != ENTRY_ABSENT && row->kind != ENTRY_TOMBSTONE;
}

static bool same_upload(const struct replica_entry *a, const struct replica_entry *b)
{
    return a->kind == ENTRY_LIVE && b->kind == ENTRY_LIVE && a->checksum == b->checksum &&
           digest_coarse_time(a->time_ns) == digest_coarse_time(b->time_ns);
}

static bool same_record(const struct verdict_rules *rules, const struct replica_entry *a, const struct replica_entry *b)
{
    bool inherited = a->time_ns < rules->inherited_ns && b->time_ns < rules->inherited_ns;

    return same_upload(a, b) && (inherited || (a->time_ns == b->time_ns && a->size == b->size));
}

bool verdict_are_variants(const struct verdict_rules *rules, const struct replica_entry *a, const struct replica_entry *b)
{
    return !rules->timeless && a->time_ns <= rules->watermark_ns && b->time_ns <= rules->watermark_ns && same_upload(a, b) &&
           !same_record(rules, a, b);
}

static bool wins_over(const struct replica_entry *a, const struct replica_entry *b)
{
    if (a->kind == ENTRY_ABSENT || b->kind == ENTRY_ABSENT)
        return b->kind == ENTRY_ABSENT;
    if (a->time_ns != b->time_ns)
        return a->time_ns > b->time_ns;
    return lives(a) != lives(b) ? lives(a) : a->checksum > b->checksum;
}

/* For a local version that is later than the source's. If it is after the agreed watermark and the source has been open since,
 * it was never acknowledged. Otherwise it is kept, unless it would replace a write that the source may have accepted while this
 * replica was out of the set. */
static bool source_may_have_lost(const struct verdict_rules *rules, const struct replica_entry *mine,
                                 const struct replica_entry *theirs)
{
    uint64_t agreed_ns = rules->mine.agreed_ns, forgot_ns = rules->theirs.forgot_ns;

    if (rules->timeless || (theirs->kind == ENTRY_ABSENT && forgot_ns > agreed_ns && forgot_ns >= mine->time_ns))
        return false;
    if (rules->source_lost || (agreed_ns != 0 && mine->time_ns <= agreed_ns))
        return true;
    return mine->time_ns < rules->theirs.opened_ns && (theirs->time_ns <= agreed_ns || rules->succeeds);
}

/* Only a power cut tears a header, and only in a record that was neither agreed on nor acknowledged. The replica that has been
 * open longer had no such power cut. If both had one, either cookie is acceptable. */
static bool is_torn_here(const struct verdict_rules *rules, uint64_t time_ns)
{
    if (time_ns <= rules->mine.agreed_ns || time_ns <= rules->mine.forgot_ns)
        return false;
    return time_ns <= rules->theirs.agreed_ns ||
           (time_ns > rules->theirs.forgot_ns && rules->theirs.opened_ns < rules->mine.opened_ns);
}

/* Until the replicas have an agreed watermark, vacuum keeps no tombstones for the other replica. */
static bool may_be_vacuumed_away(const struct verdict_rules *rules, const struct replica_entry *mine,
                                 const struct replica_entry *theirs)
{
    const struct replica_history *missing = mine->kind == ENTRY_ABSENT     ? &rules->mine
                                            : theirs->kind == ENTRY_ABSENT ? &rules->theirs
                                                                           : NULL;

    return missing != NULL && missing->vacuumed && rules->mine.agreed_ns == 0 && rules->theirs.agreed_ns == 0 &&
           mine->time_ns <= missing->forgot_ns && theirs->time_ns <= missing->forgot_ns;
}

static enum verdict between_cookies(const struct verdict_rules *rules, uint64_t time_ns)
{
    return rules->backfilling ? VERDICT_PULL : is_torn_here(rules, time_ns) ? VERDICT_TORN : VERDICT_LEAVE;
}

static enum verdict against_source(const struct verdict_rules *rules, const struct replica_entry *mine,
                                   const struct replica_entry *theirs)
{
    if (mine->kind == ENTRY_ABSENT || (theirs->kind != ENTRY_ABSENT && theirs->time_ns >= mine->time_ns))
        return VERDICT_PULL;
    return source_may_have_lost(rules, mine, theirs) ? VERDICT_GIVE : VERDICT_YIELD;
}

enum verdict verdict_of(const struct verdict_rules *rules, const struct replica_entry *mine, const struct replica_entry *theirs)
{
    if (mine->time_ns > rules->watermark_ns || theirs->time_ns > rules->watermark_ns)
        return VERDICT_LEAVE;
    /* Tombstones are not part of the digest, but a third member may still have the file that this one deletes. */
    if (!lives(mine) && !lives(theirs))
        return rules->backfilling && theirs->time_ns != 0 ? VERDICT_PULL : VERDICT_LEAVE;
    if (theirs->kind == ENTRY_UNREAD)
        return mine->kind == ENTRY_ABSENT ? VERDICT_PULL : VERDICT_LEAVE;
    if (mine->kind == ENTRY_UNREAD)
        return rules->backfilling && theirs->kind != ENTRY_ABSENT ? VERDICT_PULL : VERDICT_LEAVE;
    if (same_record(rules, mine, theirs))
        return rules->by_hash && mine->hash != theirs->hash ? between_cookies(rules, mine->time_ns) : VERDICT_LEAVE;
    if (rules->backfilling)
        return against_source(rules, mine, theirs);
    if (may_be_vacuumed_away(rules, mine, theirs))
        return VERDICT_UNDECIDED;
    if (rules->timeless && mine->kind != ENTRY_ABSENT && theirs->kind != ENTRY_ABSENT)
        return rules->peer_first ? VERDICT_PULL : VERDICT_GIVE;
    return wins_over(theirs, mine) ? VERDICT_PULL : VERDICT_GIVE;
}
