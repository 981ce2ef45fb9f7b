/* Compares two reports.  Phases are paired by their names, and each ratio is that of the second run to the first.  The same walk
 * prints either the text or the JSON. */
#include "bench/compare.h"

#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <string.h>

#include "bench/mode_run.h"
#include "bench/report/run_json.h"
#include "bench/report/run_stats.h"
#include "needle/check.h"
#include "net/text/text_buffer.h"

#define MODE "compare"

enum setting {
    SETTING_MODE,
    REPLICAS,
    REPLICATION,
    COLLECTION,
    DURABILITY,
    FSYNC,
    OBJECT_SIZE,
    REQUEST_SIZE,
    CLIENTS,
    CLIENT_THREADS,
    RATE,
    SERVERS,
    SERVER_RELEASE,
    CLIENT_RELEASE,
    CLIENT_MACHINE,
    MODE_OPTIONS,
    SETTINGS
};

static const char *const setting_names[SETTINGS] = {
    [SETTING_MODE] = "mode",
    [REPLICAS] = "replicas",
    [REPLICATION] = "replication asked for",
    [COLLECTION] = "collection",
    [DURABILITY] = "durability",
    [FSYNC] = "fsync",
    [OBJECT_SIZE] = "object size",
    [REQUEST_SIZE] = "request size",
    [CLIENTS] = "clients",
    [CLIENT_THREADS] = "client threads",
    [RATE] = "rate asked for",
    [SERVERS] = "servers",
    [SERVER_RELEASE] = "server release",
    [CLIENT_RELEASE] = "client release",
    [CLIENT_MACHINE] = "client machine",
    [MODE_OPTIONS] = "options",
};

struct comparison {
    const struct compare_options *o;
    struct run_result runs[2];
    struct jsonw json;
    uint32_t differences;
};

/* ---- what differed ---- */

/* Reports of 0.9.0 and of a grid name only one of their servers, which says nothing beside the other report's list. */
static void tell_servers(const struct run_result *r, const struct run_result *other, struct text_buffer *t)
{
    for (uint32_t i = 0; i < r->server_count; i++)
        text_printf(t, "%s%s", i > 0 ? "," : "", r->servers[i].address);
    if (r->server_count == 0 && other->server_count <= 1)
        text_printf(t, "%s", r->meta.server);
}

/* Only the command line of a mode has all its options.  This leaves out those that name the output. */
static void tell_options(const char *command, struct text_buffer *t)
{
    static const char *const outputs[] = {"json", "csv", "svg", "label"};

    for (const char *option = strstr(command, " -"), *next; option != NULL; option = next) {
        bool is_output = false;

        next = strstr(option + 1, " -");
        for (size_t i = 0; i < ARRAY_LEN(outputs); i++)
            is_output |= strncmp(option + strspn(option, " -"), outputs[i], strlen(outputs[i])) == 0;
        if (!is_output)
            text_printf(t, "%s%.*s", t->len > 0 ? " " : "", next != NULL ? (int)(next - option - 1) : INT_MAX, option + 1);
    }
}

/* Writes nothing if the report does not have the setting. */
static void tell(const struct run_result *r, const struct run_result *other, enum setting setting, struct text_buffer *t)
{
    const struct run_meta *m = &r->meta;
    const char *const texts[SETTINGS] = {
        [SETTING_MODE] = m->mode[0] != '\0' ? m->mode : "plain",
        [REPLICATION] = m->replication[0] != '\0' ? m->replication : "default",
        [COLLECTION] = m->collection[0] != '\0' ? m->collection : "default",
        [DURABILITY] = m->durability,
        [FSYNC] = m->fsync ? "yes" : "no",
        [SERVER_RELEASE] = m->server_version,
        [CLIENT_RELEASE] = m->version,
        [CLIENT_MACHINE] = m->host,
    };
    const uint64_t numbers[SETTINGS] = {
        [REPLICAS] = m->replicas,   [OBJECT_SIZE] = m->object_bytes, [REQUEST_SIZE] = m->request_bytes,
        [CLIENTS] = m->concurrency, [CLIENT_THREADS] = m->loops,
    };

    if (setting == SERVERS)
        tell_servers(r, other, t);
    else if (setting == MODE_OPTIONS)
        tell_options(m->command, t);
    else if (setting == RATE)
        m->rate > 0 ? text_printf(t, "%g", m->rate) : text_printf(t, "unlimited");
    else if (texts[setting] != NULL)
        text_printf(t, "%s", texts[setting]);
    else if (numbers[setting] != 0)
        text_printf(t, "%" PRIu64, numbers[setting]);
}

static void put_difference(struct comparison *c, const char *name, const char *a, const char *b)
{
    if (strcmp(a, b) == 0)
        return;
    if (c->differences++ == 0 && !c->o->json)
        puts("The runs differ in:");
    jsonw_object(&c->json);
    jsonw_put_str(&c->json, "setting", name);
    jsonw_put_str(&c->json, "a", a);
    jsonw_put_str(&c->json, "b", b);
    jsonw_object_end(&c->json);
    if (!c->o->json)
        printf("  %s: %s in A, %s in B\n", name, a[0] != '\0' ? a : "not recorded", b[0] != '\0' ? b : "not recorded");
}

static void put_differences(struct comparison *c)
{
    const struct run_meta *of_a = &c->runs[0].meta, *of_b = &c->runs[1].meta;

    jsonw_put_array(&c->json, "differences");
    for (enum setting setting = 0; setting < SETTINGS; setting++) {
        struct text_buffer a = {0}, b = {0};

        tell(&c->runs[0], &c->runs[1], setting, &a);
        tell(&c->runs[1], &c->runs[0], setting, &b);
        put_difference(c, setting_names[setting], a.len > 0 ? a.data : "", b.len > 0 ? b.data : "");
        text_release(&a);
        text_release(&b);
    }
    for (size_t i = 0; i < RUN_OPTIONS && strcmp(of_a->mode, of_b->mode) == 0; i++)
        put_difference(c, run_option_names[i], of_a->options[i], of_b->options[i]);
    jsonw_array_end(&c->json);
    if (c->differences == 0 && !c->o->json)
        puts("The settings that the reports record are the same.");
}

/* ---- the figures ---- */

/* A value that is not known is NAN. */
static void put_figure(struct comparison *c, const char *key, const char *label, double a, double b)
{
    const double values[] = {a, b, a > 0 ? b / a : (double)NAN};
    static const char *const keys[] = {"a", "b", "ratio"};

    jsonw_put_object(&c->json, key);
    for (size_t i = 0; i < ARRAY_LEN(values); i++)
        jsonw_put_double(&c->json, keys[i], values[i]);
    jsonw_object_end(&c->json);
    if (c->o->json || label == NULL)
        return;
    printf("  %-14s", label);
    for (size_t i = 0; i < ARRAY_LEN(values); i++)
        isnan(values[i]) ? printf(" %13s", "-") : printf(" %13.*f", values[i] >= 1000 ? 0 : values[i] >= 10 ? 1 : 3, values[i]);
    putchar('\n');
}

static double percentile_ms(const struct run_phase *p, double percent)
{
    return p->latency.count > 0 ? latency_fine_percentile_ms(&p->latency, percent) : (double)NAN;
}

static void put_figures(struct comparison *c, const struct run_phase *a, const struct run_phase *b)
{
    static const double percents[] = {50, 90, 99, 99.9};

    put_figure(c, "requests_per_s", "requests/s", run_phase_rate(a, RUN_REQUESTS), run_phase_rate(b, RUN_REQUESTS));
    put_figure(c, "mib_per_s", "MiB/s", run_phase_rate(a, RUN_BYTES) / MIB, run_phase_rate(b, RUN_BYTES) / MIB);
    for (size_t i = 0; i < ARRAY_LEN(percents); i++) {
        char key[32], label[32];

        snprintf(key, sizeof key, "p%g_ms", percents[i]);
        snprintf(label, sizeof label, "p%g, ms", percents[i]);
        put_figure(c, key, label, percentile_ms(a, percents[i]), percentile_ms(b, percents[i]));
    }
    put_figure(c, "failed", a->failed + b->failed > 0 ? "failed" : NULL, (double)a->failed, (double)b->failed);
}

static void put_variation(struct comparison *c, const struct run_phase *a, const struct run_phase *b)
{
    double of_a = run_phase_deviation(a), of_b = run_phase_deviation(b), variation = hypot(of_a, of_b);
    bool is_known = of_a >= 0 && of_b >= 0;
    bool is_within = fabs(run_phase_rate(a, RUN_REQUESTS) - run_phase_rate(b, RUN_REQUESTS)) <= variation;

    jsonw_key(&c->json, "within_variation");
    is_known ? jsonw_bool(&c->json, is_within) : jsonw_null(&c->json);
    if (!c->o->json && !is_known)
        puts("  A phase of under three seconds does not show whether the rates differ by chance.");
    else if (!c->o->json && is_within)
        printf("  The difference of the rates lies within the variation of the seconds, which is %.1f requests/s.\n", variation);
}

static void put_phase(struct comparison *c, const struct run_phase *a, const struct run_phase *b)
{
    jsonw_object(&c->json);
    jsonw_put_str(&c->json, "name", a->name);
    if (!c->o->json)
        printf("\n%-16s %13s %13s %13s\n", a->name, "A", "B", "B / A");
    put_figures(c, a, b);
    put_variation(c, a, b);
    jsonw_object_end(&c->json);
    for (int i = 0; i < 2 && !c->o->json; i++)
        if ((i == 0 ? a : b)->limit.text[0] != '\0')
            printf("  %c: %s\n", 'A' + i, (i == 0 ? a : b)->limit.text);
}

/* The second run's phase of the same name, and the same one of several with that name; or NULL. */
static const struct run_phase *counterpart(const struct comparison *c, uint32_t index)
{
    const char *name = c->runs[0].phases[index]->name;
    uint32_t earlier = 0;

    for (uint32_t i = 0; i < index; i++)
        earlier += strcmp(c->runs[0].phases[i]->name, name) == 0;
    for (uint32_t i = 0; i < c->runs[1].phase_count; i++)
        if (strcmp(c->runs[1].phases[i]->name, name) == 0 && earlier-- == 0)
            return c->runs[1].phases[i];
    return NULL;
}

/* A phase that the second run lacks has lost all of its rate. */
static int put_phases(struct comparison *c)
{
    uint32_t pairs = 0;
    int status = 0;

    jsonw_put_array(&c->json, "phases");
    for (uint32_t i = 0; i < c->runs[0].phase_count; i++) {
        const struct run_phase *a = c->runs[0].phases[i], *b = counterpart(c, i);
        double before = run_phase_rate(a, RUN_REQUESTS), after = b != NULL ? run_phase_rate(b, RUN_REQUESTS) : 0;

        if (b != NULL)
            put_phase(c, a, b);
        else
            mode_complain(MODE, "B has no phase '%s'", a->name);
        pairs += b != NULL;
        if (after < before * (1 - c->o->max_loss_percent / 100))
            status = mode_complain(MODE, "'%s' has lost %.1f %% of its rate, and -maxLoss is %g", a->name,
                                   100 * (1 - after / before), c->o->max_loss_percent);
    }
    jsonw_array_end(&c->json);
    for (int i = 0; i < 2; i++)
        if (!c->runs[i].meta.good && c->o->max_loss_percent < 100)
            status = mode_complain(MODE, "%c failed or was interrupted, so -maxLoss does not accept it", 'A' + i);
    return pairs > 0 ? status : mode_complain(MODE, "the runs have no phase in common");
}

static int compare(struct comparison *c, char **paths)
{
    char error[RUN_JSON_ERROR_MAX], name[RUN_TEXT_MAX];

    for (int i = 0; i < 2; i++)
        if (run_json_read_file(paths[i], &c->runs[i], error) != 0)
            return mode_complain(MODE, "%s", error);
    jsonw_object(&c->json);
    for (int i = 0; i < 2; i++) {
        run_text_set(name, sizeof name, c->runs[i].meta.label[0] != '\0' ? c->runs[i].meta.label : paths[i]);
        jsonw_put_str(&c->json, i == 0 ? "a" : "b", name);
        jsonw_put_bool(&c->json, i == 0 ? "a_good" : "b_good", c->runs[i].meta.good);
        if (!c->o->json)
            printf("%c: %s%s\n", 'A' + i, name, c->runs[i].meta.good ? "" : " (it failed or was interrupted)");
    }
    put_differences(c);
    int status = put_phases(c);

    jsonw_object_end(&c->json);
    return c->o->json && run_json_finish(&c->json, stdout) != 0 ? mode_complain(MODE, "cannot write the JSON") : status;
}

int compare_main(const struct compare_options *o, int argc, char **argv)
{
    struct comparison c = {.o = o};

    if (argc != 2) {
        mode_complain(MODE, "it needs two reports: dfs benchmark compare A.json B.json");
        return 2;
    }
    jsonw_init(&c.json, true);
    int status = compare(&c, argv);

    jsonw_release(&c.json);
    run_result_release(&c.runs[0]);
    run_result_release(&c.runs[1]);
    return status;
}
