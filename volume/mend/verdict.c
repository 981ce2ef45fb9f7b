/* See verdict.h. */
#include "volume/mend/verdict.h"

static bool lives(const struct copy_row *row)
{
    return row->kind != ROW_NONE && row->kind != ROW_TOMBSTONE;
}

static bool same_record(const struct copy_row *a, const struct copy_row *b)
{
    return lives(a) && lives(b) && a->time_ns == b->time_ns && a->size == b->size && a->checksum == b->checksum;
}

static bool beats(const struct copy_row *a, const struct copy_row *b)
{
    if (a->kind == ROW_NONE || b->kind == ROW_NONE)
        return b->kind == ROW_NONE;
    if (a->time_ns != b->time_ns)
        return a->time_ns > b->time_ns;
    return lives(a) != lives(b) ? lives(a) : a->checksum > b->checksum;
}

static enum verdict against_source(const struct verdict_rules *rules, const struct copy_row *mine, const struct copy_row *theirs)
{
    if (mine->kind == ROW_NONE || (theirs->kind != ROW_NONE && theirs->time_ns >= mine->time_ns))
        return VERDICT_PULL;
    return !rules->timeless && rules->vouched_ns != 0 && mine->time_ns <= rules->vouched_ns ? VERDICT_GIVE : VERDICT_YIELD;
}

enum verdict verdict_of(const struct verdict_rules *rules, const struct copy_row *mine, const struct copy_row *theirs)
{
    if (mine->time_ns > rules->cut_ns || theirs->time_ns > rules->cut_ns)
        return VERDICT_LEAVE;
    /* Digests do not show a tombstone, but a third member may still have what it deletes. */
    if (!lives(mine) && !lives(theirs))
        return rules->filling && theirs->time_ns != 0 ? VERDICT_PULL : VERDICT_LEAVE;
    if (theirs->kind == ROW_UNREAD)
        return mine->kind == ROW_NONE ? VERDICT_PULL : VERDICT_LEAVE;
    if (mine->kind == ROW_UNREAD)
        return rules->filling && theirs->kind != ROW_NONE ? VERDICT_PULL : VERDICT_LEAVE;
    if (same_record(mine, theirs))
        return rules->filling && rules->by_hash && mine->hash != theirs->hash ? VERDICT_PULL : VERDICT_LEAVE;
    if (rules->filling)
        return against_source(rules, mine, theirs);
    if (rules->timeless && mine->kind != ROW_NONE && theirs->kind != ROW_NONE)
        return rules->sister_first ? VERDICT_PULL : VERDICT_GIVE;
    return beats(theirs, mine) ? VERDICT_PULL : VERDICT_GIVE;
}
