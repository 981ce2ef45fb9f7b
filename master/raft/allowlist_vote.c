/* Counts the lists that the masters have told each other. */
#include "master/raft/allowlist_vote.h"

#include <stdlib.h>
#include <string.h>

#include "net/auth/allowlist.h"
#include "net/text/text_buffer.h"

/* The caller frees the text.  NULL: out of memory. */
static char *text_of(enum allowlist_daemon d, enum allowlist_part part)
{
    struct text_buffer text = {0};

    allowlist_write(d, part, &text);
    char *copy = text.failed ? NULL : strdup(text.len != 0 ? text.data : "");

    text_release(&text);
    return copy;
}

/* Reads the lists of this master again if they may have changed.  After a failure the next step tries again. */
static void read_own(struct master_allowlists *own)
{
    struct master_allowlists next = {.revision = allowlist_revision()};

    if (own->revision == next.revision)
        return;
    master_allowlists_release(own);
    next.own = text_of(ALLOWLIST_OF_MASTER, ALLOWLIST_PART_OWN);
    next.cluster = text_of(ALLOWLIST_OF_MASTER, ALLOWLIST_PART_CLUSTER);
    next.is_vote = !allowlist_is_borrowed(ALLOWLIST_OF_MASTER);
    if (next.own != NULL && next.cluster != NULL)
        *own = next;
    else
        master_allowlists_release(&next);
}

/* NULL if the member is down, or has not told them. */
static const struct master_allowlists *lists_of(const struct node *n, const struct member *m)
{
    const struct peer *p = node_peer(n, m);
    const struct master_allowlists *a = m->id == n->raftlog.self_id ? &n->allowlists : p != NULL ? &p->allowlists : NULL;

    return a != NULL && a->own != NULL ? a : NULL;
}

static const char *vote_of(const struct master_allowlists *a)
{
    return a != NULL && a->is_vote ? a->own : "";
}

/* NULL if no list wins. */
static const char *find_winner(const struct node *n)
{
    const struct member_list *all = &n->consensus.member_list;

    for (const struct member *m = all->members; m < all->members + all->count; m++) {
        const char *list = vote_of(lists_of(n, m));
        uint32_t votes = 0, abstentions = 0;

        for (const struct member *o = all->members; list[0] != '\0' && o < all->members + all->count; o++) {
            const struct master_allowlists *a = lists_of(n, o);

            votes += strcmp(vote_of(a), list) == 0;
            abstentions += a != NULL && vote_of(a)[0] == '\0';
        }
        if (votes > all->count / 2 || (votes > 0 && votes + abstentions == all->count))
            return list;
    }
    return NULL;
}

/* The leader's choice, or "" to keep the list in effect. */
static const char *choose(const struct node *n)
{
    const struct member_list *all = &n->consensus.member_list;
    const char *list = find_winner(n) ?: n->consensus.state.allowlist ?: n->allowlists.cluster;

    for (const struct member *m = all->members; list[0] == '\0' && m < all->members + all->count; m++)
        if (lists_of(n, m) != NULL)
            list = lists_of(n, m)->cluster;
    return list;
}

/* A master that has lost its log takes the list that the volume server of its process has saved. */
static void take_saved_list(void)
{
    char *saved = text_of(ALLOWLIST_OF_VOLUME, ALLOWLIST_PART_CLUSTER);

    if (saved != NULL)
        allowlist_inherit(ALLOWLIST_OF_MASTER, bytes_str(saved));
    free(saved);
}

void allowlist_vote_step(struct node *n)
{
    const struct peer *leader = node_leader(n);

    if (n->allowlists.revision != allowlist_revision() && allowlist_inherited_source(ALLOWLIST_OF_MASTER) == ALLOWLIST_DEFAULT)
        take_saved_list();
    read_own(&n->allowlists);
    if (n->allowlists.own == NULL)
        return;
    const char *list = node_leads(n) ? choose(n) : leader != NULL ? leader->allowlists.cluster : NULL;

    if (list == NULL || list[0] == '\0' || strcmp(list, n->allowlists.cluster) == 0)
        return;
    allowlist_inherit(ALLOWLIST_OF_MASTER, bytes_str(list));
    read_own(&n->allowlists);
}

bool allowlist_vote_differs(const struct node *n, const struct member *m)
{
    const struct master_allowlists *a = lists_of(n, m);
    const char *cluster = n->allowlists.cluster;

    return a != NULL && cluster != NULL && a->own[0] != '\0' &&
           strcmp(a->own, cluster[0] != '\0' ? cluster : ALLOWLIST_PRIVATE) != 0;
}
