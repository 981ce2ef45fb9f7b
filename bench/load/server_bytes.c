/* A sorted array with a row for each server. */
#include "bench/load/server_bytes.h"

#include <stdio.h>

#include "needle/array.h"
#include "needle/order.h"

struct server_key {
    const char *host;
    uint16_t port;
};

static int compare(const void *key, const void *element)
{
    const struct server_key *server = key;
    const struct server_row *row = element;
    int order = strcmp(server->host, row->host);

    return order != 0 ? order : server->port - row->port;
}

static struct server_row *find_or_insert(struct server_bytes *t, struct server_key server)
{
    uint32_t at = (uint32_t)lower_bound(&server, t->rows, t->count, sizeof *t->rows, compare);

    if (at < t->count && compare(&server, &t->rows[at]) == 0)
        return &t->rows[at];
    if (!ARRAY_RESERVE(t->rows, t->cap, t->count + 1))
        return NULL;
    struct server_row row = {.port = server.port};

    snprintf(row.host, sizeof row.host, "%s", server.host);
    ARRAY_INSERT(t->rows, t->count, at, row);
    return &t->rows[at];
}

void server_bytes_add(struct server_bytes *t, const struct addr *server, enum transfer direction, uint64_t bytes)
{
    struct server_row *row = find_or_insert(t, (struct server_key){addr_name(server), server->port});

    t->total_bytes[direction] += bytes;
    if (row != NULL)
        row->bytes[direction] += bytes;
}

void server_bytes_move(struct server_bytes *to, struct server_bytes *from)
{
    for (uint32_t i = 0; i < from->count; i++) {
        const struct server_row *added = &from->rows[i];
        struct server_row *row = find_or_insert(to, (struct server_key){added->host, added->port});

        for (int direction = 0; row != NULL && direction < TRANSFERS; direction++)
            row->bytes[direction] += added->bytes[direction];
    }
    for (int direction = 0; direction < TRANSFERS; direction++)
        to->total_bytes[direction] += from->total_bytes[direction];
    server_bytes_release(from);
}

void server_bytes_release(struct server_bytes *t)
{
    free(t->rows);
    *t = (struct server_bytes){0};
}
