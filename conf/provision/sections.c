/* Passes the sections and lines that conf/ini.c finds to the functions of their tables. */
#include "conf/provision/sections.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "conf/ini.h"
#include "conf/size.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

#define VALUE_MAX           8192u
#define VARIABLE_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

struct walk {
    const struct section_kind *kinds;
    const char *hint;
    void *reader;
    bool has_begun;                  /* some section */
    const struct section_kind *kind; /* of the present one; NULL if its title is a mistake */
    bool has_mistake;                /* in its lines */
    uint32_t given;                  /* a bit for each of the settings that it has had */
};

/* ---- values ---- */

int line_read_switch(const struct line *l, bool *out)
{
    return option_parse_bool(l->value, out) ? 0 : mistake(l->where, "`%s` must be true or false", l->setting->name);
}

int line_read_number(const struct line *l, uint64_t least, uint64_t most, uint64_t *out)
{
    if (bytes_u64(bytes_str(l->value), out) && *out >= least && *out <= most)
        return 0;
    return mistake(l->where, "`%s` must be a whole number from %" PRIu64 " to %" PRIu64 ", without a unit", l->setting->name, least,
                   most);
}

int line_read_quota(const struct line *l, uint64_t *out)
{
    if (size_parse_bytes(l->value, out))
        return 0;
    return mistake(l->where, "`%s` must be a size such as 100g, or 0 for no limit", l->setting->name);
}

/* ---- lists in messages ---- */

static const char *separator(bool is_first, bool is_last, const char *conjunction)
{
    return is_first ? "" : is_last ? conjunction : ", ";
}

static int report_kinds(const struct walk *w, const char *where, const char *beginning, const char *hint)
{
    struct text_buffer list = {0};

    for (const struct section_kind *k = w->kinds; k->name != NULL; k++)
        text_printf(&list, "%s[%s %s]", separator(k == w->kinds, k[1].name == NULL, " or "), k->name, k->operands);
    mistake(where, "%s %s%s", beginning, list.failed ? "another section" : list.data, hint);
    text_release(&list);
    return -1;
}

static int report_settings(const struct section_kind *kind, const char *where)
{
    struct text_buffer list = {0};

    for (const struct setting *s = kind->settings; s->name != NULL; s++)
        text_printf(&list, "%s%s", separator(s == kind->settings, s[1].name == NULL, " and "), s->name);
    mistake(where, "unknown setting: [%s] has %s", kind->name, list.failed ? "others" : list.data);
    text_release(&list);
    return -1;
}

/* ---- the file ---- */

static int end_section(struct walk *w)
{
    const struct section_kind *kind = w->kind;

    w->kind = NULL;
    return kind != NULL && kind->end != NULL && !w->has_mistake ? kind->end(w->reader) : 0;
}

static int on_section(void *arg, const char *title, const char *where)
{
    struct walk *w = arg;
    struct bytes name = bytes_of(title, strcspn(title, BLANKS));
    const char *rest = title + name.n + strspn(title + name.n, BLANKS);
    const struct section_kind *kind = w->kinds;
    char operands[VALUE_MAX];
    int rc = end_section(w);

    w->has_begun = true;
    w->has_mistake = false;
    w->given = 0;
    while (kind->name != NULL && !bytes_ieq(name, bytes_str(kind->name)))
        kind++;
    if (kind->name == NULL)
        return report_kinds(w, where, "a section must be", w->hint);
    if (option_unquote(rest, operands, sizeof operands) == rest)
        snprintf(operands, sizeof operands, "%s", rest);
    if (kind->begin(w->reader, operands, where) != 0)
        return -1;
    w->kind = kind;
    return rc;
}

/* ${NAME}, $(NAME) or $NAME, which a shell or a container engine would expand.  A password such as "$ecret" is none. */
static bool has_variable(const char *value)
{
    const char *brace = strstr(value, "${");

    if (brace != NULL && strchr(brace, '}') != NULL)
        return true;
    if (value[0] != '$' || value[1] == '\0')
        return false;
    return value[1] == '(' ? value[strlen(value) - 1] == ')' : value[1 + strspn(value + 1, VARIABLE_CHARACTERS)] == '\0';
}

static int read_line(struct walk *w, const struct setting *s, const char *value, const char *where)
{
    char bare[VALUE_MAX];
    uint32_t bit = 1u << (s - w->kind->settings);

    if ((w->given & bit) != 0 && s->use != SETTING_REPEATS)
        return mistake(where, "`%s` is given twice in this section", s->name);
    w->given |= bit;
    if (option_unquote(value, bare, sizeof bare) == value) {
        if (value[0] == '"' || value[0] == '\'') /* inih begins a comment at " ;" even between quotes */
            return mistake(where, "the value has no closing quote; a secret that contains \" ;\" needs `secretFile`");
        snprintf(bare, sizeof bare, "%s", value);
    }
    if (option_has_typographic_quote(bare))
        return mistake(where, "the value has typographic quotes: use straight quotes, or none%s",
                       s->use == SETTING_SECRET ? "; a secret that begins with one needs `secretVariable` or `secretFile`" : "");
    if (has_variable(bare))
        return mistake(where, "variables are not expanded here; only a secret can come from one, with `secretVariable = NAME`");
    return s->read(&(struct line){w->reader, s, bare, where});
}

static int on_pair(void *arg, const char *name, const char *value, const char *where)
{
    struct walk *w = arg;

    if (w->kind == NULL)
        return w->has_begun ? -1 : report_kinds(w, where, "a setting must follow", "");
    const struct setting *s = w->kind->settings;

    while (s->name != NULL && strcasecmp(name, s->name) != 0)
        s++;
    int rc = s->name != NULL ? read_line(w, s, value, where) : report_settings(w->kind, where);

    w->has_mistake |= rc != 0;
    return rc;
}

static int read_source(struct walk w, const char *name, const char *text)
{
    int rc = ini_each(name, text, on_section, on_pair, &w);

    return rc | end_section(&w);
}

int sections_read(const struct section_kind *kinds, const char *hint, const char *file, const char *variable, void *reader)
{
    const struct walk start = {.kinds = kinds, .hint = hint, .reader = reader};
    const char *text = getenv(variable);
    int rc = file[0] != '\0' ? read_source(start, file, NULL) : 0;

    if (text != NULL && text[0] != '\0')
        rc |= read_source(start, variable, text);
    return rc;
}
