/* Encodes, searches and edits the list of Raft members. */
#include "master/raft/member_list.h"

#include <stdio.h>
#include <strings.h>

#include "needle/check.h"

bool master_addr_equal(const struct addr *a, const struct addr *b)
{
    return a->port == b->port && strcasecmp(a->host, b->host) == 0;
}

void master_addr_format(const struct addr *a, char out[ADDR_TEXT_MAX])
{
    size_t n = addr_format(a, out);

    if (a->grpc_port != 0)
        snprintf(out + n, ADDR_TEXT_MAX - n, ".%u", a->grpc_port);
}

void master_addr_code(struct codec *c, struct addr *a)
{
    if (c->reads)
        *a = (struct addr){0};
    codec_text(c, a->host, sizeof a->host);
    codec_u16(c, &a->port);
    codec_u16(c, &a->grpc_port);
}

void member_list_code(struct codec *c, struct member_list *members)
{
    codec_count(c, &members->count, RAFT_MEMBERS_MAX);
    for (uint32_t i = 0; i < members->count; i++) {
        struct member *m = &members->members[i];

        codec_u64(c, &m->id);
        codec_u8(c, &m->role);
        master_addr_code(c, &m->addr);
        codec_require(c, m->id != 0 && m->role <= MEMBER_VOTER && member_list_find(members, m->id) == m);
    }
    codec_require(c, member_list_voters(members) > 0);
}

int member_list_decode(struct bytes in, struct member_list *out)
{
    struct codec c = codec_reader(in);

    member_list_code(&c, out);
    return c.rc;
}

const struct member *member_list_find(const struct member_list *members, uint64_t id)
{
    for (uint32_t i = 0; i < members->count; i++)
        if (members->members[i].id == id)
            return &members->members[i];
    return NULL;
}

const struct member *member_list_at(const struct member_list *members, const struct addr *addr)
{
    for (uint32_t i = 0; i < members->count; i++)
        if (master_addr_equal(&members->members[i].addr, addr))
            return &members->members[i];
    return NULL;
}

uint32_t member_list_voters(const struct member_list *members)
{
    uint32_t voters = 0;

    for (uint32_t i = 0; i < members->count; i++)
        voters += members->members[i].role == MEMBER_VOTER;
    return voters;
}

bool member_list_votes(const struct member_list *members, uint64_t id)
{
    const struct member *m = member_list_find(members, id);

    return m != NULL && m->role == MEMBER_VOTER;
}

bool member_list_votes_alone(const struct member_list *members, uint64_t id)
{
    return member_list_votes(members, id) && member_list_voters(members) == 1;
}

void member_list_put(struct member_list *members, const struct member *m)
{
    const struct member *old = member_list_find(members, m->id);
    size_t at = old != NULL ? (size_t)(old - members->members) : members->count++;

    CHECK(at < RAFT_MEMBERS_MAX);
    members->members[at] = *m;
}

void member_list_drop(struct member_list *members, uint64_t id)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < members->count; i++)
        if (members->members[i].id != id)
            members->members[kept++] = members->members[i];
    members->count = kept;
}
