/* A sorted array with a row for each server. */
#include "bench/load/server_bytes.h"

#include "needle/array.h"

struct server_row {
    char host[ADDR_HOST_MAX + 1];
    uint16_t port;
    uint64_t bytes[TRANSFERS];
};

static int compare(const struct server_row *row, const struct addr *server)
{
    int order = strcmp(row->host, addr_name(server));

    return order != 0 ? order : row->port - server->port;
}

static struct server_row *find_or_insert(struct server_bytes *t, const struct addr *server)
{
    uint32_t at = 0;

    while (at < t->count && compare(&t->rows[at], server) < 0)
        at++;
    if (at < t->count && compare(&t->rows[at], server) == 0)
        return &t->rows[at];
    if (!ARRAY_RESERVE(t->rows, t->cap, t->count + 1))
        return NULL;
    struct server_row row = {.port = server->port};

    snprintf(row.host, sizeof row.host, "%s", addr_name(server));
    ARRAY_INSERT(t->rows, t->count, at, row);
    return &t->rows[at];
}

void server_bytes_add(struct server_bytes *t, const struct addr *server, enum transfer direction, uint64_t bytes)
{
    struct server_row *row = find_or_insert(t, server);

    t->total_bytes[direction] += bytes;
    if (row != NULL)
        row->bytes[direction] += bytes;
}

static double percent(const struct server_bytes *t, const struct server_row *row, enum transfer direction)
{
    return 100.0 * (double)row->bytes[direction] / (double)max_u64(t->total_bytes[direction], 1);
}

void server_bytes_print(FILE *out, const struct server_bytes *t)
{
    char name[ADDR_TEXT_MAX];

    if (t->count < 2)
        return;
    for (const struct server_row *row = t->rows; row < t->rows + t->count; row++) {
        addr_join(bytes_str(row->host), row->port, name);
        fprintf(out, "share of %s: %.1f%% of the bytes written, %.1f%% of the bytes read\n", name, percent(t, row, TRANSFER_WRITE),
                percent(t, row, TRANSFER_READ));
    }
}

void server_bytes_release(struct server_bytes *t)
{
    free(t->rows);
    *t = (struct server_bytes){0};
}
