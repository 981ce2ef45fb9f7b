/* Pictures: ticks that people would choose, labels, texts that are escaped and cut, and pages that end whatever was measured. */
#include "net/text/progress.h"
#include "tests/unit/bench/unit.h"

#include <math.h>

#include "bench/report/axis.h"
#include "bench/report/plot.h"
#include "bench/report/svg.h"

static void expect_labels(const struct axis *a, const char *want)
{
    char got[1024] = "";

    for (uint32_t i = 0; i < a->tick_count; i++)
        snprintf(got + strlen(got), sizeof got - strlen(got), "%s%s", i > 0 ? "|" : "", a->labels[i]);
    assert_string_equal(got, want);
}

static void chooses_ticks(void **)
{
    struct axis a;

    axis_linear(&a, 1143, 6);
    expect_labels(&a, "0|200|400|600|800|1000|1200");
    axis_linear(&a, 0, 5);
    expect_labels(&a, "0|0.2|0.4|0.6|0.8|1.0");
    axis_linear(&a, 149000, 5);
    expect_labels(&a, "0|50k|100k|150k");
    axis_to(&a, 3.2, 10);
    expect_labels(&a, "0|0.5|1.0|1.5|2.0|2.5|3.0");
    axis_to(&a, 600, 10);
    expect_labels(&a, "0|100|200|300|400|500|600");
    axis_log_ms(&a, 3.3, 5000);
    expect_labels(&a, "3 ms|10 ms|30 ms|100 ms|300 ms|1 s|3 s|10 s");
    axis_log_ms(&a, 0.2, 0.2);
    assert_true(a.low <= 0.2 && a.high > a.low);
    axis_percentile(&a, 5000);
    expect_labels(&a, "50|90|99|99.9");
    axis_percentile(&a, 0);
    expect_labels(&a, "50|90|99");
}

/* Whatever the numbers: a few ticks, in order, that hold what is shown. */
static void holds_any_range(void **)
{
    for (int step = 0; step < 176; step++) {
        double max = 1e-9 * pow(1.37, step); /* up to 1e15 */
        struct axis a;
        axis_linear(&a, max, 6);
        assert_true(a.tick_count >= 2 && a.tick_count <= 8 && a.high >= max * (1 - 1e-9));
        axis_log_ms(&a, max / 1e7, max);
        assert_true(a.tick_count >= 2 && a.low < a.high);
        for (uint32_t i = 1; i < a.tick_count; i++)
            assert_true(a.ticks[i] > a.ticks[i - 1]);
    }
    struct axis a;
    axis_log_ms(&a, NAN, INFINITY);
    assert_true(a.low < a.high);
}

static void finds_places(void **)
{
    struct axis a;

    axis_linear(&a, 100, 5);
    a.from_px = 300;
    a.to_px = 100;
    assert_true(axis_px(&a, 50) == 200 && axis_px(&a, -5) == 300 && axis_px(&a, 1e9) == 100);
    axis_percentile(&a, 100000);
    a.from_px = 0;
    a.to_px = 500;
    assert_true(fabs(axis_px(&a, 90) - 100) < 1e-6 && fabs(axis_px(&a, 99.9) - 300) < 1e-6 && axis_px(&a, 100) == 500);
}

static void escapes_texts(void **)
{
    struct svg s;

    svg_init(&s);
    svg_escaped(&s, "a<b>&\"c\"\x01\xc3\xa9\xff\xef\xbf\xbf");
    assert_int_equal(s.rc, 0);
    svg_add(&s, "%c", '\0');
    assert_string_equal(s.p, "a&lt;b&gt;&amp;&quot;c&quot; \xc3\xa9\xef\xbf\xbd\xef\xbf\xbd");
    svg_release(&s);
    assert_int_equal(svg_text_fit("abcd", 10, 0), 0);
    assert_int_equal(svg_text_fit("abcd", 10, 1000), 4);
}

static char *page_of(struct run_result *const *runs, uint32_t n)
{
    struct text t;

    assert_int_equal(plot_write(text_open(&t), runs, n), 0);
    fclose(t.f);
    assert_non_null(strstr(t.p, "</svg>\n"));
    assert_null(strstr(t.p, "nan"));
    return t.p;
}

static void draws_stalls_and_nothing(void **)
{
    struct run_result r, *runs[PLOT_RUNS_MAX];
    struct run_phase *p;
    char *page;

    run_result_init(&r);
    run_text_set(r.meta.label, sizeof r.meta.label, "<script>alert(1)</script>");
    runs[0] = &r;
    page = page_of(runs, 1);
    assert_null(strstr(page, "<script"));
    assert_non_null(strstr(page, "nothing was measured"));
    free(page);
    assert_int_equal(run_result_add_phase(&r, "write", &p), 0);
    for (uint64_t i = 0; i < 2000; i++)
        assert_int_equal(run_phase_add_second(p, &(struct run_second){.seconds = 1, .completed = i % 500 == 7 ? 0 : 50}), 0);
    p->completed = 100000;
    p->seconds = 2000;
    page = page_of(runs, 1);
    assert_non_null(strstr(page, "fill-opacity")); /* four seconds in groups of three are still there */
    assert_non_null(strstr(page, "4 s"));
    free(page);
    for (uint32_t i = 0; i < PLOT_RUNS_MAX; i++)
        runs[i] = &r;
    free(page_of(runs, PLOT_RUNS_MAX));
    run_result_release(&r);
}

static struct run_result *make_run(const char *label, const char *durability, const char *phase)
{
    struct run_result *r = calloc(1, sizeof *r);
    struct run_phase *p;

    assert_non_null(r);
    run_result_init(r);
    run_text_set(r->meta.label, sizeof r->meta.label, label);
    run_text_set(r->meta.durability, sizeof r->meta.durability, durability);
    r->meta.object_bytes = 4096;
    assert_int_equal(run_result_add_phase(r, phase, &p), 0);
    p->completed = 1000;
    p->seconds = 10;
    return r;
}

static void free_runs(struct run_result **runs, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        run_result_release(runs[i]);
        free(runs[i]);
    }
}

static void tells_failures(void **)
{
    struct run_result *r = make_run("a", "group", "write");
    char *page = page_of(&r, 1);

    assert_null(strstr(page, "failed"));
    free(page);
    r->phases[0]->failed = 500;
    run_text_set(r->phases[0]->first_error, RUN_TEXT_MAX, "connection closed");
    page = page_of(&r, 1);
    assert_non_null(strstr(page, "500 of 1500 requests failed, the first: connection closed"));
    free(page);
    free_runs(&r, 1);
}

/* What all runs have in common is said once; what makes them no fair race, beside their names. */
static void tells_what_differs(void **)
{
    struct run_result *runs[] = {make_run("a", "group", "write"), make_run("b", "group", "write")};
    char *page = page_of(runs, 2);

    assert_non_null(strstr(page, "4 KiB objects \xc2\xb7 durability group"));
    assert_null(strstr(page, "a (group)"));
    free(page);
    run_text_set(runs[1]->meta.durability, RUN_TEXT_MAX, "none");
    runs[1]->meta.object_bytes = 8192;
    page = page_of(runs, 2);
    assert_non_null(strstr(page, "different object sizes"));
    assert_non_null(strstr(page, "a (group)"));
    assert_non_null(strstr(page, "b (none)"));
    free(page);
    free_runs(runs, 2);
}

/* However many parts the note has, none of them is cut: it takes another line. */
static void breaks_a_long_note(void **)
{
    struct run_result *runs[] = {make_run("a", "group", "write"), make_run("b", "group", "write")};
    char *page;

    for (uint32_t i = 0; i < 2; i++) {
        runs[i]->meta.object_bytes = 4096 << i;
        runs[i]->meta.concurrency = 16 << i;
        runs[i]->meta.rate = 2000 * i;
        runs[i]->meta.started_unix_s = 1797500000;
        run_text_set(runs[i]->meta.host, RUN_TEXT_MAX, "storage-17.example.org");
    }
    page = page_of(runs, 2);
    assert_non_null(strstr(page, "different object sizes \xc2\xb7 different concurrency"));
    assert_non_null(strstr(page, "durability group"));
    assert_non_null(strstr(page, "storage-17.example.org</text>"));
    assert_null(strstr(page, "<title>")); /* the whole of a text that was cut */
    free(page);
    free_runs(runs, 2);
}

/* Alone, a grid comes first; of several there are the grids alone, and failures are told all the same. */
static void draws_grids(void **)
{
    struct run_result *runs[] = {make_run("a", "", "1 client x 1 process"), make_run("b", "", "1 client x 1 process")};
    const uint32_t one = 1;
    char *page;

    for (int i = 0; i < 2; i++) {
        struct run_grid *g;
        assert_int_equal(run_result_add_grid(runs[i], "randread 4 KiB", &one, 1, &one, 1, &g), 0);
        *run_grid_cell(g, 0, 0) = (struct run_cell){true, 409600, 100, 9, 9};
    }
    page = page_of(runs, 1);
    assert_non_null(strstr(page, "Throughput"));
    assert_true(strstr(page, "randread 4 KiB") < strstr(page, "Throughput"));
    free(page);
    runs[1]->phases[0]->failed = 7;
    page = page_of(runs, 2);
    assert_null(strstr(page, "Throughput"));
    assert_non_null(strstr(page, "b: 7 requests failed"));
    free(page);
    free_runs(runs, 2);
}

static void tells_progress(void **)
{
    struct progress_state s = {.what = "write", .share = 0.25, .elapsed_s = 10, .requests_per_s = 95, .bytes_per_s = 95 * 4194304.0,
                               .completed = 950};
    char line[PROGRESS_LINE_MAX];
    size_t n;

    n = progress_line(&s, 80, line);
    assert_int_equal(n, strlen(line));
    assert_string_equal(line, "write [======>                   ]  25%  380.0 MiB/s, 95/s, 950 done, 30 s left");
    s.share = -1;
    s.bytes_per_s = -1;
    s.failed = 2;
    progress_line(&s, 80, line);
    assert_string_equal(line, "write  95/s, 950 done, 2 failed");
    assert_true(progress_line(&s, 20, line) < 20);
    assert_string_equal(line, "write  2 failed");
    /* What matters most stays: how far, and how long still. */
    s = (struct progress_state){.what = "write", .share = 0.25, .elapsed_s = 10, .requests_per_s = 95, .bytes_per_s = 95 * 4194304.0,
                                .completed = 950};
    progress_line(&s, 40, line);
    assert_string_equal(line, "write  25%  95/s, 950 done, 30 s left");
    progress_line(&s, 32, line);
    assert_string_equal(line, "write  25%  95/s, 30 s left");
    progress_line(&s, 24, line);
    assert_string_equal(line, "write  25%  30 s left");
    s = (struct progress_state){.what = "wait", .share = 0.25, .elapsed_s = 10, .requests_per_s = -1, .bytes_per_s = -1};
    progress_line(&s, 40, line);
    assert_string_equal(line, "wait [====>           ]  25%  30 s left");
    s = (struct progress_state){.what = "write", .share = 0.25, .elapsed_s = 10, .requests_per_s = 95, .bytes_per_s = 95 * 4194304.0,
                                .completed = 950};
    for (uint32_t columns = PROGRESS_COLUMNS_MIN; columns < 200; columns++) {
        n = progress_line(&s, columns, line);
        assert_true(n < columns && n == strlen(line) && strstr(line, "25%  ") != NULL && strstr(line, " s left") != NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(chooses_ticks),  cmocka_unit_test(holds_any_range),          cmocka_unit_test(finds_places),
        cmocka_unit_test(escapes_texts),  cmocka_unit_test(draws_stalls_and_nothing), cmocka_unit_test(tells_progress),
        cmocka_unit_test(tells_failures), cmocka_unit_test(tells_what_differs),       cmocka_unit_test(draws_grids),
        cmocka_unit_test(breaks_a_long_note),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
