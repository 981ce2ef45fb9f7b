/* Writes the common parts of the web page. */
#include "net/page/frame.h"

#include <string.h>

#include "net/health/events.h"
#include "net/health/impact.h"
#include "net/page/charts.h"
#include "net/page/embed.h"
#include "net/page/html.h"
#include "net/page/symptoms.h"
#include "net/text/reporter.h"
#include "net/version.h"

static const unsigned char page_css[] = {
#embed "net/page/page.css" suffix(, 0)
};

static const unsigned char page_js[] = {
#embed "net/page/page.js" suffix(, 0)
};

static const char *const verdicts[] = {
    [SEVERITY_FINE] = "All is well",
    [SEVERITY_AT_RISK] = "At risk",
    [SEVERITY_UNREADABLE] = "Some data cannot be read",
};

/* A second defence after the escaping: the browser runs no other script and contacts no other server. */
static void write_policy(struct text_buffer *out)
{
    text_printf(out,
                "<meta http-equiv='Content-Security-Policy' content=\"default-src 'none'; script-src 'sha256-%s'; "
                "style-src 'unsafe-inline'; img-src data:; connect-src 'self'; form-action 'self'; base-uri 'none'\">",
                embedded_hash(page_js).text);
}

static void write_link(const struct table *t, struct text_buffer *out)
{
    if (t != NULL && t->spec != NULL)
        text_printf(out, "<a href='#%s'>%s</a> ", t->spec->id, t->spec->title);
}

/* The title follows. */
static void begin_document(struct text_buffer *out)
{
    text_printf(out, "<!DOCTYPE html>\n<html lang='en'><head><meta charset='utf-8'>");
    write_policy(out);
    text_printf(out,
                "<meta name='viewport' content='width=device-width, initial-scale=1'><link rel='icon' href='data:,'>"
                "<style>%s</style><title>",
                page_css);
}

static const char *verdict_of(const struct frame *f)
{
    const struct findings *all = f->findings;

    if (all->verdict != SEVERITY_FINE)
        return verdicts[all->verdict];
    if (all->count > 0 && all->list[0].affects_clients)
        return "No data is at risk";
    return f->has_sole_replicas ? "Running, but some data has only one replica" : verdicts[SEVERITY_FINE];
}

static void write_head(const struct frame *f, struct text_buffer *out)
{
    begin_document(out);
    text_printf(out, "%s &middot; dfs %s ", verdict_of(f), f->role);
    html_text(out, "", f->server, "</title></head>\n");
    text_printf(out, "<body><header><h1>dfs %s ", f->role);
    html_text(out, "<span>", f->server, "</span></h1>");
    text_printf(out, "<nav>");
    for (size_t i = 0; i < f->content_count; i++)
        write_link(&f->contents[i], out);
    write_link(f->locations, out);
    write_link(f->disks, out);
    text_printf(out, "<a href='#activity'>Activity</a> ");
    write_link(f->collections, out);
    write_link(f->volumes, out);
    text_printf(out, "<a href='?" FRAME_SYMPTOMS_QUERY "'>Symptoms</a> ");
    text_printf(out, "<label hidden><input id='live' type='checkbox' checked> Live</label></nav></header>\n"
                     "<p id='lost' class='grave' role='alert'></p><main>");
}

/* ---- health ---- */

static bool begins_command(const char *at)
{
    return strncmp(at, ": dfs ", 6) == 0;
}

/* Up to the end of its line or of its sentence. */
static size_t command_length(const char *c)
{
    size_t n = 1;

    while (c[n] != '\0' && c[n] != '\n' && !(c[n] == ' ' && c[n - 1] == '.'))
        n++;
    return n - (c[n - 1] == '.');
}

/* Commands are marked up as code. */
static void write_remedy(const char *title, const char *text, struct text_buffer *out)
{
    if (text[0] == '\0')
        return;
    text_printf(out, "<dt>%s</dt><dd>", title);
    for (const char *at = text; *at != '\0';) {
        struct bytes command;

        if (!begins_command(at++))
            continue;
        command = bytes_of(at + 1, command_length(at + 1));
        html_prose(out, bytes_of(text, (size_t)(command.p - text)));
        text_printf(out, "<code>");
        html_prose(out, command);
        text_printf(out, "</code>");
        text = at = command.p + command.n;
    }
    html_prose(out, bytes_str(text));
    text_printf(out, "</dd>");
}

static void write_consequences(const struct findings *all, const struct finding *cause, struct text_buffer *out)
{
    uint32_t count = 0;

    for (const struct finding *f = all->list; f < all->list + all->count; f++)
        count += findings_cause_of(all, f) == cause;
    if (count == 0)
        return;
    text_printf(out, "<details><summary>%s</summary>", phrase_count(count, "consequence", "consequences").text);
    for (const struct finding *f = all->list; f < all->list + all->count; f++) {
        if (findings_cause_of(all, f) != cause)
            continue;
        html_text(out, "<div class='consequence'>", f->what, "<dl class='note'>");
        write_remedy("meanwhile", f->doing, out);
        write_remedy("what to do", f->advice, out);
        text_printf(out, "</dl></div>");
    }
    text_printf(out, "</details>");
}

/* in_summary: the summary just above already contains f->what. */
static void write_finding(const struct findings *all, const struct finding *f, const char *impact, bool in_summary, uint64_t now_s,
                          struct text_buffer *out)
{
    text_printf(out, "<article class='%s'>", html_class(f->severity));
    if (!in_summary)
        html_text(out, "<h3>", f->what, "</h3>");
    text_printf(out, "<dl><dt class='state'>%s</dt><dd>%s</dd>", f->severity == SEVERITY_FINE ? "note" : severity_name(f->severity),
                phrase_since(&(struct reporter){.now_s = now_s}, f->since_s).text);
    write_remedy("for clients", impact, out);
    write_remedy("meanwhile", f->doing, out);
    write_remedy("what to do", f->advice, out);
    text_printf(out, "</dl>");
    write_consequences(all, f, out);
    text_printf(out, "</article>\n");
}

static void write_health(const struct frame *frame, struct text_buffer *out)
{
    const struct findings *all = frame->findings;
    const char *caveat = frame->caveat;
    uint64_t now_s = frame->now_s, age_s = findings_age_s(all, now_s);
    char impact[FINDING_TEXT_MAX] = "";
    bool is_first = true;

    text_printf(out,
                "<section id='health' class='%s%s' data-live><div class='verdict'><header><h2>%s%s</h2>"
                "<time class='note'>%s</time></header>",
                html_class(all->verdict), age_s > FINDINGS_OLD_S ? " old" : "", verdict_of(frame),
                caveat != NULL ? " here" : "", phrase_time(now_s).text);
    say_in_html(out, all->summary);
    if (age_s > FINDINGS_OLD_S)
        text_printf(out, "<p><strong>This may be out of date: some information is %s old.</strong></p>", phrase_span(age_s).text);
    if (caveat != NULL)
        html_text(out, "<p class='note'>", caveat, "</p>");
    text_printf(out, "</div>\n");
    for (const struct finding *f = all->list; f < all->list + all->count; f++) {
        if (findings_cause_of(all, f) != NULL)
            continue;
        if (caveat == NULL) /* a single server does not know */
            findings_impact(all, f, impact);
        write_finding(all, f, impact, is_first && strstr(all->summary, f->what) != NULL, now_s, out);
        is_first = false;
    }
    if (all->left_out > 0)
        text_printf(out, "<article>%s left out.</article>",
                    phrase_count(all->left_out, "more finding is", "more findings are").text);
    text_printf(out, "</section>\n");
}

static void write_capacity(const struct capacity *c, uint64_t now_s, struct text_buffer *out)
{
    char words[FINDING_TEXT_MAX];

    text_printf(out, "<section id='capacity'%s data-live><header><h2>Capacity</h2>",
                c->available_bytes == 0 ? " class='risk'" : "");
    html_text(out, "<p>", capacity_describe(c, now_s, words), "</p></header>");
    html_bar(out, percent_used(c->available_bytes, c->total_bytes));
    if (c->available_bytes > 0 && c->bytes_per_day == 0)
        text_printf(out, "<p class='note'>Usage is not growing, or it is too early for a forecast.</p>");
    text_printf(out, "</section>\n");
}

/* ---- the document ---- */

void frame_begin(const struct frame *f, struct text_buffer *out)
{
    write_head(f, out);
    write_health(f, out);
    write_capacity(&f->findings->capacity, f->now_s, out);
    table_write(f->locations, out);
    for (size_t i = 0; i < f->content_count; i++)
        if (f->contents[i].spec != NULL)
            table_write(&f->contents[i], out);
    if (f->disks != NULL)
        table_write(f->disks, out);
    charts_write(f->timeline, f->hidden_charts, f->view, out);
    if (f->collections != NULL)
        table_write(f->collections, out);
    table_write(f->volumes, out);
    text_printf(out, "<div id='more' data-live>");
}

void frame_write_symptoms(struct text_buffer *out)
{
    begin_document(out);
    text_printf(out, "Symptoms &middot; dfs</title></head>\n"
                     "<body><header><h1>dfs</h1><nav><a href='?'>Status</a></nav></header><main>");
    symptoms_write(out);
    text_printf(out, "</main></body></html>\n");
}

void frame_end(const struct frame *f, struct text_buffer *out)
{
    text_printf(out, "</div></main>\n<footer id='about' class='note' data-live><span>%s, up %s</span>", DFS_NAME_AND_VERSION,
                phrase_since(&(struct reporter){.now_s = f->now_s}, f->start_s).text);
    for (const char *const *path = f->documents; *path != NULL; path++)
        text_printf(out, " <a href='%s?pretty=y'>%s</a>", *path, *path);
    text_printf(out, " <a href='/metrics'>/metrics</a></footer><script>%s</script></body></html>\n", page_js);
}
