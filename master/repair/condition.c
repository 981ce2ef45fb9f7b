#include "master/repair/condition.h"

#include "master/repair/census.h"
#include "master/topology/volume_layout.h"

/* The largest volume there can be; so sums of what servers report do not overflow. */
#define BYTES_BELIEVED_MAX (8ull << 40)

static const char may_be_sounder[] = "it may have records that are corrupt in the others";

bool copy_is_lost(const struct surveyed_copy *c)
{
    return c->folder_gone || c->report->state == DFS_PB__COPY_STATE__COPY_BROKEN;
}

bool copy_serves(const struct surveyed_copy *c)
{
    return c->role == ROLE_FULL && c->node != NULL && c->replica != NULL && (c->heard || c->foreign) && !copy_is_lost(c) &&
           !c->restored;
}

bool copy_fills(const struct surveyed_copy *c)
{
    return c->role == ROLE_FILLING && c->node != NULL && c->heard;
}

bool copy_strays(const struct surveyed_copy *c)
{
    DfsPb__CopyState state = c->report->state;

    return c->role == ROLE_OUTSIDE && c->node != NULL &&
           (c->replica != NULL || (state != DFS_PB__COPY_STATE__COPY_ABSENT && state != DFS_PB__COPY_STATE__COPY_DELETED));
}

bool copy_is_absent(const struct surveyed_copy *c)
{
    return c->role == ROLE_AWAITED || (c->role == ROLE_FULL && !copy_serves(c));
}

uint8_t condition_disk_type(const struct condition *v)
{
    return v->survey.volume != NULL ? v->survey.volume->layout->disk_type : DISK_TYPE_ANY;
}

const struct surveyed_copy *condition_copy_at(const struct condition *v, const struct data_node *n)
{
    const struct surveyed_copy *found = NULL;

    SURVEY_EACH(c, &v->survey)
        if (c->node == n && (found == NULL || c->role < found->role || (found->role == ROLE_AWAITED && found->elsewhere)))
            found = c;
    return found;
}

static unsigned traits_of_copy(const struct condition *v, const struct surveyed_copy *c)
{
    unsigned traits = c->retiring ? TRAIT(CHANGING) : 0;

    if (copy_strays(c) && c->report->disk_failed) /* its retirement waits for the disk, and must not hold up repairs */
        return 0;
    if (copy_strays(c))
        return traits | (v->full >= v->survey.wanted ? TRAIT(SURPLUS) : 0);
    if (c->role == ROLE_FILLING)
        return traits | TRAIT(FILLING);
    if (!copy_serves(c))
        return traits | (c->role == ROLE_FULL && v->full >= v->survey.wanted ? TRAIT(SURPLUS) : 0);
    if (c->draining)
        traits |= TRAIT(MOVING);
    if (c->report->corrupt > 0)
        traits |= TRAIT(CORRUPT);
    if (c->report->state == DFS_PB__COPY_STATE__COPY_DIFFERS)
        traits |= TRAIT(DIFFERING);
    else if (!v->loose && (c->report->state != DFS_PB__COPY_STATE__COPY_SOUND || c->report->generation != v->survey.set.generation))
        traits |= TRAIT(UNCHECKED);
    return traits;
}

static unsigned traits_of_places(struct condition *v, struct data_node *const *nodes)
{
    uint32_t wanted = v->survey.wanted;
    struct placement p;

    if (v->full < wanted)
        return v->full == 0 ? TRAIT(UNAVAILABLE) : TRAIT(LACKING);
    p = placement_best(v->rp, nodes, v->full, v->full);
    v->crowded = p.count == wanted && p.hosts < wanted;
    return (p.count < wanted ? TRAIT(MISPLACED) : 0) | (v->full > wanted ? TRAIT(SURPLUS) : 0);
}

void condition_judge(struct condition *v)
{
    const struct survey *s = &v->survey;
    struct data_node *nodes[SURVEY_COPIES_MAX];

    v->full = v->filling = 0;
    v->bytes = 0;
    v->crowded = v->foreign = v->brought = false;
    v->loose = (s->set.flags & SET_IS_LOOSE) != 0;
    replica_placement_from_byte(s->set.replication, &v->rp);
    SURVEY_EACH(c, s) {
        v->brought |= c->brought;
        v->filling += copy_fills(c);
        if (!copy_serves(c))
            continue;
        nodes[v->full++] = c->node;
        v->foreign |= c->foreign;
        if (c->replica->size_bytes > v->bytes)
            v->bytes = min_u64(c->replica->size_bytes, BYTES_BELIEVED_MAX);
    }
    v->traits = traits_of_places(v, nodes) | (s->changing || s->partial ? TRAIT(CHANGING) : 0);
    SURVEY_EACH(c, s)
        v->traits |= traits_of_copy(v, c);
    if (survey_has_expired(s))
        v->traits = 0;
}

bool condition_is_checked(const struct condition *v)
{
    return v->full == agreed_set_count(&v->survey.set, ROLE_FULL) && (v->traits & (TRAIT(UNCHECKED) | TRAIT(DIFFERING))) == 0;
}

bool condition_is_unlisted(const struct condition *v, const struct surveyed_copy *c)
{
    const struct survey *s = &v->survey;

    return s->wanted > 1 && (s->set.flags & (SET_WAS_STRICT | SET_IS_UNSURE)) == SET_WAS_STRICT && c->replica != NULL &&
           (copy_serves(c) || copy_strays(c)) && !topo_volume_names(s->volume, c->node);
}

/* Across a vacuum only the live files compare. */
static bool has_more_files(const struct replica *a, const struct replica *b)
{
    if (a->compact_revision == b->compact_revision)
        return a->file_count > b->file_count;
    return replica_live_files(a) > replica_live_files(b);
}

const char *condition_why_keep(const struct condition *v, const struct surveyed_copy *c)
{
    /* The members of other sets have every write that was acknowledged. */
    bool larger = v->foreign && c->replica != NULL, sounder = true;
    bool later = c->role == ROLE_OUTSIDE && !v->loose && !copy_is_lost(c);

    if (c->foreign && !condition_is_unlisted(v, c))
        return "its server is one of SeaweedFS, or of an older dfs";
    if (c->role == ROLE_FULL && v->loose && !condition_is_unlisted(v, c))
        return "it was never compared with the others";
    if (c->report->generation > v->survey.set.generation)
        return "it is newer than what the masters know";
    SURVEY_EACH(other, &v->survey) {
        if (other == c || !copy_serves(other))
            continue;
        later &= c->report->agreed_ns > other->report->agreed_ns;
        sounder &= c->report->corrupt < other->report->corrupt;
        larger = larger && has_more_files(c->replica, other->replica);
    }
    if (later)
        return "it was compared later than the others, which may come from a backup";
    if (sounder)
        return may_be_sounder;
    return larger ? "it has more files than the others, which have lost or deleted them" : NULL;
}

bool condition_may_heal(const struct condition *v, const struct surveyed_copy *c)
{
    return copy_strays(c) && !copy_is_lost(c) && c->heard && !c->foreign && !v->loose && condition_why_keep(v, c) == may_be_sounder;
}
