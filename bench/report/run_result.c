/* The model of a finished run: making it, and taking it apart. */
#include "bench/report/run_result.h"

#include <stdlib.h>
#include <string.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/utf8.h"
#include "net/text/text_buffer.h"

const char *const run_option_names[] = {"n", "ttl", "disk", "deletePercent", "readSequentially", "assignBatch", "submit"};

void run_result_init(struct run_result *r)
{
    memset(r, 0, sizeof *r);
    r->resources = (struct run_resources){
        .server_disk_read_bytes = RUN_UNKNOWN,
        .server_sent_bytes = RUN_UNKNOWN,
        .dirty_bytes = RUN_UNKNOWN,
        .idle_s = RUN_UNKNOWN,
        .cpu_user_s = RUN_UNKNOWN,
        .cpu_system_s = RUN_UNKNOWN,
        .client_cpu_share = RUN_UNKNOWN,
    };
}

static void phase_free(struct run_phase *p)
{
    latency_release(&p->latency);
    free(p->series);
    free(p);
}

void run_result_release(struct run_result *r)
{
    for (uint32_t i = 0; i < r->phase_count; i++)
        phase_free(r->phases[i]);
    for (uint32_t i = 0; i < r->grid_count; i++) {
        free(r->grids[i]->cells);
        free(r->grids[i]);
    }
    free(r->servers);
    run_result_init(r);
}

/* ---- texts ---- */

#define REPLACEMENT "\xef\xbf\xbd"

/* Appends to out[*n], keeping a place for the closing zero; false: it does not fit. */
static bool text_add(char *out, size_t cap, size_t *n, const char *text)
{
    const unsigned char *s = (const unsigned char *)text;

    while (*s != '\0') {
        size_t len = utf8_length(s, strnlen((const char *)s, 4));
        const char *from = len == 0 ? REPLACEMENT : *s < ' ' || *s == 0x7f ? " " : (const char *)s;
        size_t put = len == 0 ? sizeof REPLACEMENT - 1 : len;
        if (*n + put >= cap)
            return false;
        memcpy(out + *n, from, put);
        *n += put;
        s += len == 0 ? 1 : len;
    }
    return true;
}

void run_text_set(char *out, size_t cap, const char *text)
{
    size_t n = 0;

    CHECK(cap > 0);
    text_add(out, cap, &n, text != NULL ? text : "");
    memset(out + n, 0, cap - n);
}

void run_text_set_words(char *out, size_t cap, int argc, char *const *argv)
{
    size_t n = 0;
    bool fits = true;

    CHECK(cap > 0);
    for (int i = 0; i < argc && fits; i++) {
        const char *mark = argv[i][0] == '\0' || strpbrk(argv[i], " \t\n\"'") != NULL ? "'" : "";
        fits = (i == 0 || text_add(out, cap, &n, " ")) && text_add(out, cap, &n, mark) && text_add(out, cap, &n, argv[i]) &&
               text_add(out, cap, &n, mark);
    }
    memset(out + n, 0, cap - n);
}

const char *run_result_title(const struct run_result *r)
{
    return r->meta.label[0] != '\0' ? r->meta.label : r->meta.mode[0] != '\0' ? r->meta.mode : "benchmark";
}

const char *run_ended_early(bool gave_up, bool interrupted)
{
    return gave_up ? "nothing succeeded any more" : interrupted ? "interrupted" : "";
}

/* ---- phases ---- */

int run_result_add_phase(struct run_result *r, const char *name, struct run_phase **out)
{
    struct run_phase *p;

    if (r->phase_count == RUN_PHASES_MAX)
        return DFS_ETOOBIG;
    p = calloc(1, sizeof *p);
    if (p == NULL)
        return DFS_ENOMEM;
    if (latency_init(&p->latency) != 0) {
        free(p);
        return DFS_ENOMEM;
    }
    run_text_set(p->name, sizeof p->name, name);
    p->verify_s = RUN_UNKNOWN;
    *out = r->phases[r->phase_count++] = p;
    return 0;
}

int run_phase_add_second(struct run_phase *p, const struct run_second *s)
{
    if (p->series_n == RUN_SECONDS_MAX)
        return DFS_ETOOBIG;
    if (!ARRAY_RESERVE(p->series, p->series_cap, p->series_n + 1))
        return DFS_ENOMEM;
    p->series[p->series_n++] = *s;
    return 0;
}

/* ---- servers ---- */

int run_result_add_server(struct run_result *r, const struct run_server *s)
{
    if (r->server_count == RUN_SERVERS_MAX)
        return DFS_ETOOBIG;
    if (!ARRAY_RESERVE(r->servers, r->server_cap, r->server_count + 1))
        return DFS_ENOMEM;
    r->servers[r->server_count++] = *s;
    return 0;
}

void run_result_tell_servers(const struct run_result *r, char *out, size_t cap)
{
    struct text_buffer t = {0};
    double total = 0;

    for (const struct run_server *s = r->servers; s < r->servers + r->server_count; s++)
        total += (double)s->written_bytes + (double)s->read_bytes;
    for (const struct run_server *s = r->servers; total > 0 && s < r->servers + r->server_count; s++)
        text_printf(&t, "%s%s %.0f %%", s > r->servers ? ", " : "", s->address,
                    100 * ((double)s->written_bytes + (double)s->read_bytes) / total);
    run_text_set(out, cap, t.data);
    text_release(&t);
}

/* ---- grids ---- */

int run_result_add_grid(struct run_result *r, const char *name, const uint32_t *clients, uint32_t rows, const uint32_t *processes,
                        uint32_t cols, struct run_grid **out)
{
    struct run_grid *g;

    if (rows == 0 || cols == 0)
        return DFS_EINVAL;
    if (r->grid_count == RUN_GRIDS_MAX || rows > RUN_GRID_SIDE_MAX || cols > RUN_GRID_SIDE_MAX)
        return DFS_ETOOBIG;
    g = calloc(1, sizeof *g);
    if (g == NULL)
        return DFS_ENOMEM;
    g->cells = calloc((size_t)rows * cols, sizeof *g->cells);
    if (g->cells == NULL) {
        free(g);
        return DFS_ENOMEM;
    }
    run_text_set(g->name, sizeof g->name, name);
    g->rows = rows;
    g->cols = cols;
    memcpy(g->clients, clients, rows * sizeof *clients);
    memcpy(g->processes, processes, cols * sizeof *processes);
    for (size_t i = 0; i < (size_t)rows * cols; i++)
        g->cells[i].avg_us = g->cells[i].p99_us = RUN_UNKNOWN;
    *out = r->grids[r->grid_count++] = g;
    return 0;
}

struct run_cell *run_grid_cell(struct run_grid *g, uint32_t row, uint32_t col)
{
    CHECK(row < g->rows && col < g->cols);
    return &g->cells[(size_t)row * g->cols + col];
}
