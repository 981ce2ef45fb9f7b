/* Draws the charts as inline SVG. */
#include "net/page/charts.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "net/sys/system_clock.h"
#include "net/text/reporter.h"

#define HEIGHT 100

static const struct {
    const char *name, *oldest, *middle;
} spans[TIMELINE_SPANS] = {
    [TIMELINE_HOUR] = {"hour", "1 h ago", "30 min"},
    [TIMELINE_WEEK] = {"week", "7 days ago", "3&#189; days"},
};

static struct phrase phrase_value(enum chart_unit unit, double value)
{
    struct phrase out;

    if (unit == CHART_BYTES_PER_SECOND)
        snprintf(out.text, sizeof out.text, "%.32s/s", phrase_bytes((uint64_t)value).text);
    else if (unit == CHART_SECONDS && value < 0.999)
        snprintf(out.text, sizeof out.text, "%.*g ms", value < 0.01 ? 2 : 3, value * 1000);
    else if (unit == CHART_SECONDS)
        snprintf(out.text, sizeof out.text, "%.1f s", value);
    else if (value < 10)
        snprintf(out.text, sizeof out.text, "%.2g/s", value);
    else
        snprintf(out.text, sizeof out.text, "%.32s/s", phrase_number((uint64_t)round(value)).text);
    return out;
}

/* NAN when there is no point. */
static float peak_of(const float *values, uint32_t count)
{
    float peak = NAN;

    for (uint32_t i = 0; i < count; i++)
        peak = fmaxf(peak, values[i]);
    return peak;
}

static long y_of(float value, float top)
{
    return HEIGHT - (top > 0 ? lroundf(value / top * HEIGHT) : 0);
}

/* Also draws a dot for each isolated point. */
static void write_line(const float *values, uint32_t count, float top, unsigned line, struct text_buffer *out)
{
    text_printf(out, "<path class='line%u' d='", line);
    for (uint32_t i = 0; i < count; i++)
        if (!isnan(values[i]))
            text_printf(out, "%c%u %ld", i == 0 || isnan(values[i - 1]) ? 'M' : 'L', i, y_of(values[i], top));
    text_printf(out, "'/><path class='line%u dots' d='", line);
    for (uint32_t i = 0; i < count; i++)
        if (!isnan(values[i]) && (i == 0 || isnan(values[i - 1])) && (i + 1 == count || isnan(values[i + 1])))
            text_printf(out, "M%u %ldh0", i, y_of(values[i], top));
    text_printf(out, "'/>");
}

/* The newest point may have had no reading yet. */
static void write_legend(const struct chart *c, const float *values, uint32_t count, unsigned line, struct text_buffer *out)
{
    static const char *const times[CHART_LINES] = {"mean", "p99"};
    float now = values[count - (isnan(values[count - 1]) ? 2 : 1)], peak = peak_of(values, count);

    text_printf(out, "<p class='line%u'>%s <strong>%s</strong>", line, (c->unit == CHART_SECONDS ? times : c->lines)[line],
                isnan(now) ? "&ndash;" : phrase_value(c->unit, now).text);
    if (peak > 0)
        text_printf(out, " <small>peak %s</small>", phrase_value(c->unit, peak).text);
    text_printf(out, "</p>");
}

static void write_chart(const struct timeline_points *p, unsigned index, enum timeline_span span, struct text_buffer *out)
{
    const struct chart *c = &p->charts[index];
    float top = fmaxf(peak_of(p->value[index][0], p->count), peak_of(p->value[index][1], p->count));

    text_printf(out,
                "<figure><figcaption>%s <small aria-hidden='true'>%s</small></figcaption>"
                "<svg viewBox='0 0 %u %d' preserveAspectRatio='none' aria-hidden='true'>",
                c->title, top > 0 ? phrase_value(c->unit, top).text : "", p->count - 1, HEIGHT);
    for (unsigned line = 0; line < CHART_LINES; line++)
        write_line(p->value[index][line], p->count, top, line, out);
    text_printf(out, "</svg><div aria-hidden='true'><small>%s</small><small>%s</small><small>now</small></div>", spans[span].oldest,
                spans[span].middle);
    for (unsigned line = 0; line < CHART_LINES; line++)
        write_legend(c, p->value[index][line], p->count, line, out);
    text_printf(out, "</figure>\n");
}

void charts_write(struct timeline *t, uint32_t hidden, const struct view *view, struct text_buffer *out)
{
    enum timeline_span span = strcmp(view->value[VIEW_SPAN], spans[TIMELINE_WEEK].name) == 0 ? TIMELINE_WEEK : TIMELINE_HOUR;
    const char *other = spans[span == TIMELINE_WEEK ? TIMELINE_HOUR : TIMELINE_WEEK].name;
    struct timeline_points points;

    timeline_get(t, span, clock_system_s(), &points);
    text_printf(out, "<section id='activity' data-live><header><h2>The last %s</h2>", spans[span].name);
    view_link(view, VIEW_SPAN, other, "activity", out);
    text_printf(out, "Show the %s</a></header><div class='charts'>", other);
    for (unsigned i = 0; points.charts[i].title != NULL; i++)
        if ((hidden & 1u << i) == 0)
            write_chart(&points, i, span, out);
    text_printf(
        out, "</div><p class='note'>Each point covers %s. This history is kept in memory, so a restart clears it.</p></section>\n",
        phrase_span(points.step_s).text);
}
