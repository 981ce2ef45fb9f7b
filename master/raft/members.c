/* Looks members up by their addresses, and has the phrases that several reports share. */
#include "master/raft/members.h"

#include <stdio.h>
#include <string.h>

struct master_name master_name(const char *address)
{
    struct master_name name = {""};
    struct addr a;

    if (addr_parse(bytes_str(address), &a) == 0)
        addr_format(&a, name.text);
    return name;
}

const struct raft_member *member_named(const struct raft_view *v, const char *address)
{
    struct master_name name = master_name(address);

    for (uint32_t i = 0; i < v->member_count; i++)
        if (strcmp(master_name(v->members[i].address).text, name.text) == 0)
            return &v->members[i];
    return NULL;
}

bool members_support(const struct raft_view *v, enum feature_version feature)
{
    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++)
        if (m->feature_version < feature)
            return false;
    return v->member_count > 0;
}

bool member_leads(const struct raft_view *v, const struct raft_member *m)
{
    return m->voter && strcmp(m->address, v->leader) == 0;
}

struct port_faults_text port_faults_text(const struct raft_member *m, struct port_states ports)
{
    static const char *const faults[PORT_STATES] = {
        [PORT_WORKS] = "calls work",
        [PORT_BREAKS] = "connections end without a response, or stall in their TLS handshakes",
        [PORT_UNREACHABLE] = "no connection can be made",
        [PORT_SILENT] = "connections are made, but the master's loop does not respond",
        [PORT_DROPS_LARGE] = "small packets pass, but large packets (calls of over 9,000 bytes) do not",
    };
    struct port_faults_text out;
    struct addr a = {.host = ""};

    (void)addr_parse(bytes_str(m->address), &a);
    if (ports.http == ports.grpc)
        snprintf(out.text, sizeof out.text, "at its ports %u and %u %s", a.port, a.grpc_port, faults[ports.http]);
    else if (ports.grpc == PORT_WORKS)
        snprintf(out.text, sizeof out.text, "at its HTTP port %u %s", a.port, faults[ports.http]);
    else if (ports.http == PORT_WORKS)
        snprintf(out.text, sizeof out.text, "at its gRPC port %u %s", a.grpc_port, faults[ports.grpc]);
    else
        snprintf(out.text, sizeof out.text, "at its HTTP port %u %s, and at its gRPC port %u %s", a.port, faults[ports.http],
                 a.grpc_port, faults[ports.grpc]);
    return out;
}

const char *majority_loss_effects(void)
{
    return "no file ids are assigned, no replica is repaired, and S3, file systems and virtual disks stop even for reads";
}
