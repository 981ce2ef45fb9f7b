/* Looking options up, checking their values, and the words on the command line. */
#include "conf/option.h"

#include <errno.h>
#include <limits.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/duration.h"
#include "conf/ini.h"
#include "conf/option_lenient.h"
#include "conf/seaweedfs_options.h"
#include "conf/size.h"
#include "needle/check.h"
#include "net/text/ascii.h"

static const char *command_prefix(const struct option *o, enum command_id cmd)
{
    if (cmd != CMD_SERVER || (o->scope & SHARED) != 0 || (o->scope & IN(SERVER)) != 0)
        return "";
    if ((o->scope & IN_GATEWAYS) != 0)
        return (o->scope & IN(NBD)) != 0 ? "nbd." : (o->scope & IN(S3)) != 0 ? "s3." : "fs.";
    return (o->scope & IN(MASTER)) != 0 ? "master." : "volume.";
}

bool option_applies(const struct option *o, enum command_id cmd)
{
    return (o->scope & command_scope(cmd)) != 0;
}

bool option_is_shown(const struct option *o, enum command_id cmd)
{
    return option_applies(o, cmd) && o->type != OPTION_IGNORED && o->type != OPTION_REFUSED;
}

bool option_is_secret(const struct option *o)
{
    return o->offset == offsetof(struct config, master.key) || o->offset == offsetof(struct config, common.join_token);
}

const char *option_value(const struct config *c, const struct option *o)
{
    const char *given = c->given[o - option_table].value;

    return given != NULL ? given : o->dflt != NULL ? o->dflt : "";
}

void option_spelling(const struct option *o, enum command_id cmd, char *out, size_t cap)
{
    snprintf(out, cap, "%s%s", command_prefix(o, cmd), o->name);
}

/* Whether the comma list holds the name. */
static bool list_has(const char *list, const char *name)
{
    for (struct bytes rest = bytes_str(list), one; bytes_split(&rest, ',', &one);)
        if (one.n > 0 && bytes_eq(one, bytes_str(name)))
            return true;
    return false;
}

static bool row_has_name(const struct option *o, const char *name)
{
    return strcmp(o->name, name) == 0 || list_has(o->aliases, name);
}

/* The row for a name as given to this command.  *twice: an unprefixed name that both daemons have. */
static const struct option *find(enum command_id cmd, const char *name, bool *twice)
{
    const struct option *bare = NULL;

    *twice = false;
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        const char *prefix;
        size_t n;

        if (!option_applies(o, cmd))
            continue;
        prefix = command_prefix(o, cmd);
        n = strlen(prefix);
        if (n != 0 && strncmp(name, prefix, n) == 0 && row_has_name(o, name + n))
            return o;
        if (!row_has_name(o, name))
            continue;
        if (n == 0)
            return o;
        if ((o->scope & IN_GATEWAYS) != 0)
            continue;
        *twice = bare != NULL;
        bare = bare == NULL ? o : bare;
    }
    return *twice ? NULL : bare;
}

static void nearest(enum command_id cmd, const char *name, char *out, size_t cap)
{
    unsigned best = UINT_MAX;

    out[0] = '\0';
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        char spelled[OPTION_NAME_MAX + 1];
        unsigned d, bare;

        if (!option_is_shown(o, cmd))
            continue;
        option_spelling(o, cmd, spelled, sizeof spelled);
        d = name_distance(name, spelled);
        bare = name_distance(name, o->name);
        if (bare < d)
            d = bare;
        if (d < best) {
            best = d;
            snprintf(out, cap, "%s", spelled);
        }
    }
    if (best > 2 + strlen(name) / 3)
        out[0] = '\0';
}

/* The daemon of SeaweedFS that an option belongs to, when dfs has no such daemon: "filer" of "filer.port". */
static const struct option *refused_group(enum command_id cmd, const char *name)
{
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        size_t n = strlen(o->name);

        if (o->type == OPTION_REFUSED && option_applies(o, cmd) && strncmp(name, o->name, n) == 0 && name[n] == '.')
            return o;
    }
    return NULL;
}

static int complain_unknown(enum command_id cmd, const char *name, bool twice, const char *where)
{
    const char *command = command_table[cmd].name;
    const struct option *group = refused_group(cmd, name);
    char near[OPTION_NAME_MAX + 1];

    if (group != NULL)
        return config_error(command, where, "option '-%s': %s", name, group->help);
    if (twice)
        return config_error(command, where, "option '-%s' is ambiguous here: use -master.%s or -volume.%s", name, name, name);
    nearest(cmd, name, near, sizeof near);
    if (near[0] == '\0')
        return config_error(command, where, "unknown option '-%s'; 'dfs %s -h' lists the options", name, command);
    return config_error(command, where, "unknown option '-%s'; did you mean -%s?", name, near);
}

void option_type_text(const struct option *o, char *out, size_t cap)
{
    static const char *const names[] = {
        [OPTION_BOOL] = "",          [OPTION_U16] = "int",  [OPTION_U32] = "int",  [OPTION_U64] = "int",
        [OPTION_DOUBLE] = "number",  [OPTION_BYTES] = "size", [OPTION_DURATION] = "duration",
        [OPTION_TEXT] = "text",      [OPTION_CHOICE] = "",
        [OPTION_IGNORED] = "text",   [OPTION_REFUSED] = "", [OPTION_ADDRESSES] = "text",
    };

    if (o->type == OPTION_CHOICE)
        snprintf(out, cap, "%s", o->choices);
    else if (o->unit != NULL && o->type != OPTION_BOOL)
        snprintf(out, cap, "%s", o->unit);
    else
        snprintf(out, cap, "%s", names[o->type]);
}

/* ---- values ---- */

bool option_parse_bool(const char *text, bool *out)
{
    static const char *const yes[] = {"true", "1", "t", "T", "TRUE", "True", "yes", "on"};
    static const char *const no[] = {"false", "0", "f", "F", "FALSE", "False", "no", "off"};

    for (size_t i = 0; i < ARRAY_LEN(yes); i++) {
        if (strcmp(text, yes[i]) == 0 || strcmp(text, no[i]) == 0) {
            *out = strcmp(text, yes[i]) == 0;
            return true;
        }
    }
    return false;
}

static bool parse_number(const char *text, double *out)
{
    char *end;

    if (text[0] == '\0' || strspn(text, "0123456789.-") != strlen(text))
        return false;
    errno = 0;
    *out = strtod(text, &end);
    return errno == 0 && *end == '\0' && isfinite(*out);
}

static bool parse_count(const char *text, uint64_t *out)
{
    char *end;

    if (text[0] == '\0' || strspn(text, "0123456789") != strlen(text))
        return false;
    errno = 0;
    *out = strtoull(text, &end, 10);
    return errno == 0 && *end == '\0';
}

static int choice_index(const char *choices, const char *text)
{
    size_t n = strlen(text);
    const char *p = choices;

    for (int i = 0;; i++) {
        const char *end = strchrnul(p, '|');

        if ((size_t)(end - p) == n && memcmp(p, text, n) == 0)
            return i;
        if (*end == '\0')
            return -1;
        p = end + 1;
    }
}

static const char *check_range(const struct option *o, double v, char *buf, size_t cap)
{
    if ((o->min == 0 && o->max == 0) || (v >= o->min && v <= o->max))
        return NULL;
    /* "port" says what the number is, not what it counts. */
    const char *unit = o->unit == NULL || strcmp(o->unit, "port") == 0 ? "" : o->unit;

    snprintf(buf, cap, "must be %.15g to %.15g%s%s", o->min, o->max, unit[0] != '\0' ? " " : "", unit);
    return buf;
}

/* Stores a whole number in the width that the row has. */
static const char *store_count(const struct option *o, void *at, uint64_t u)
{
    uint64_t scale = o->scale != 0 ? o->scale : 1;
    uint64_t limit = o->type == OPTION_U16 ? UINT16_MAX : o->type == OPTION_U32 ? UINT32_MAX : UINT64_MAX;

    if (u > limit / scale)
        return "is too large";
    if (o->type == OPTION_U16)
        *(uint16_t *)at = (uint16_t)(u * scale);
    else if (o->type == OPTION_U32)
        *(uint32_t *)at = (uint32_t)(u * scale);
    else
        *(uint64_t *)at = u * scale;
    return NULL;
}

/* Stores a value; NULL or why not (static, or in buf). */
static const char *store_value(struct config *c, const struct option *o, const char *text, char *buf, size_t cap)
{
    void *at = (char *)c + o->offset;
    const char *why = NULL;
    uint64_t u = 0;
    double d = 0;
    int choice;

    if (o->type == OPTION_ADDRESSES)
        text = config_keep_addresses(c, text, (uint16_t)o->scale);
    if (text == NULL)
        return "out of memory";
    if (o->check != NULL)
        why = o->check(text);
    if (why != NULL)
        return why;
    switch (o->type) {
    case OPTION_BOOL:
        return option_parse_bool(text, at) ? NULL : "must be true or false";
    case OPTION_U16:
    case OPTION_U32:
    case OPTION_U64:
        if (!parse_count(text, &u))
            return "must be a whole number";
        why = check_range(o, (double)u, buf, cap);
        return why != NULL ? why : store_count(o, at, u);
    case OPTION_DOUBLE:
        if (!parse_number(text, &d))
            return "must be a number";
        why = check_range(o, d, buf, cap);
        if (why == NULL)
            *(double *)at = d;
        return why;
    case OPTION_BYTES:
        if (!size_parse_bytes(text, &u))
            return "must be a size such as 4096, 4k, 4m or 10g";
        why = check_range(o, (double)u, buf, cap);
        if (why == NULL)
            *(uint64_t *)at = u;
        return why;
    case OPTION_DURATION:
        if (!duration_parse_ms(text, &d) || d < 0 || d > UINT32_MAX)
            return "must be a time such as 500ms, 60s, 1m30s or 1h, of at most 49 days";
        *(uint32_t *)at = d > 0 && d < 1 ? 1 : (uint32_t)(d + 0.5); /* 0 often means "off" */
        return NULL;
    case OPTION_TEXT:
        *(const char **)at = at == (void *)&c->master.key ? config_keep_secret(c, text) : config_keep(c, text, strlen(text));
        return *(const char **)at != NULL ? NULL : "out of memory";
    case OPTION_ADDRESSES:
        *(const char **)at = text;
        return NULL;
    case OPTION_CHOICE:
        choice = choice_index(o->choices, text);
        if (choice < 0) {
            snprintf(buf, cap, "must be one of %s", o->choices);
            return buf;
        }
        *(int *)at = choice;
        return NULL;
    case OPTION_IGNORED:
    case OPTION_REFUSED:
        return NULL;
    }
    return NULL;
}

/* systemd and compose files hand quotes over that were meant for a shell. */
const char *option_unquote(const char *value, char *buf, size_t cap)
{
    size_t n = strlen(value);

    if (n < 2 || (value[0] != '"' && value[0] != '\'') || value[n - 1] != value[0] || n - 2 >= cap)
        return value;
    memcpy(buf, value + 1, n - 2);
    buf[n - 2] = '\0';
    return buf;
}

/* What the writer of a value that was refused may have meant, to stand behind the reason. */
static const char *hint_for(const struct option *o, const char *value)
{
    const char *behind = value + strspn(value, "0123456789");
    bool whole = o->type == OPTION_U16 || o->type == OPTION_U32 || o->type == OPTION_U64;

    if (behind == value || *behind == '\0')
        return "";
    if (*behind == ',' && (o->type == OPTION_DOUBLE || o->type == OPTION_DURATION))
        return ", with a decimal point, not a comma";
    return whole ? ", without a unit or separators" : "";
}

bool option_has_typographic_quote(const char *value)
{
    static const char *const curly[] = {"\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u00ab", "\x84", "\x91", "\x93"};

    for (size_t i = 0; i < ARRAY_LEN(curly); i++)
        if (strncmp(value, curly[i], strlen(curly[i])) == 0)
            return true;
    return false;
}

/* Quotes that would become a part of a name, such as that of a new, empty folder. */
static const char *check_quotes(const char *value)
{
    if (option_has_typographic_quote(value))
        return "has typographic quotes: use straight quotes, or none";
    if (value[0] == '"' || value[0] == '\'' || strstr(value, "\",") != NULL || strstr(value, "',") != NULL)
        return "has a stray quote: put one pair around the whole value, or none";
    return NULL;
}

static bool names_file(const struct option *o)
{
    return o->unit != NULL && strcmp(o->unit, "file") == 0;
}

static int take_value(struct config *c, enum command_id cmd, const struct option *o, const char *name, const char *value,
                      const char *where)
{
    const char *why = where != NULL && !option_is_secret(o) ? check_quotes(value) : NULL;
    char why_buf[256];

    if (strcmp(value, "-") == 0 && names_file(o) && (o->scope & TAKES_DASH) == 0)
        why = "must be a file, not standard input or output; for a file of that name, write ./-";
    if (why == NULL)
        why = store_value(c, o, value, why_buf, sizeof why_buf);
    if (why == NULL)
        return 0;
    if (option_is_secret(o))
        return config_error(command_table[cmd].name, where, "the value of option '-%s' %s", name, why);
    return config_error(command_table[cmd].name, where, "value '%s' of option '-%s' %s%s", value, name, why, hint_for(o, value));
}

static int note_origin(struct config *c, const struct option *o, const char *value, const char *where)
{
    struct option_origin *g = &c->given[o - option_table];

    if (where != NULL && g->where != NULL && strncmp(where, g->where, strcspn(where, ":") + 1) == 0)
        config_error(NULL, where, "note: '%s' is also set at %s, which this line overrides", o->name, g->where);
    g->overridden = g->where;
    g->value = option_is_secret(o) && value[0] != '\0' ? OPTION_HIDDEN : config_keep(c, value, strlen(value));
    g->where = where != NULL ? config_keep(c, where, strlen(where)) : NULL;
    return g->value != NULL && (where == NULL || g->where != NULL) ? 0 : config_error(NULL, NULL, "out of memory");
}

/* Sets a value that SeaweedFS accepts, and dfs would reject.  False: it remains a mistake. */
static bool set_tolerated(struct config *c, enum command_id cmd, const struct option *o, const char *name, const char *value,
                          const char *why, const char *where)
{
    char buf[4096], unused[256];
    const char *nearest = option_nearest_value(o, value, buf, sizeof buf);

    if (nearest == NULL || store_value(c, o, nearest, unused, sizeof unused) != NULL || note_origin(c, o, nearest, where) != 0)
        return false;
    if (!c->again)
        config_error(command_table[cmd].name, where, "value '%s' of option '-%s' %s: %s is used", value, name, why, nearest);
    return true;
}

/* It is a mistake only if -s3 is given too, which config_finish() knows. */
static int note_foreign_s3_option(struct config *c, const char *name, const char *why)
{
    char text[512];

    snprintf(text, sizeof text, "option '-%s': %s", name, why);
    c->foreign_s3_option = config_keep(c, text, strlen(text));
    return c->foreign_s3_option != NULL ? 0 : config_error(NULL, NULL, "out of memory");
}

/* in_ini: SeaweedFS does not read dfs.ini, so what only it accepts is a mistake there. */
static int set_row(struct config *c, enum command_id cmd, const struct option *o, const char *name, const char *value,
                   const char *where, bool in_ini)
{
    char bare[4096], joined[4096], why_buf[256];

    if (o->type == OPTION_REFUSED && strcmp(o->name, "s3") == 0)
        return note_foreign_s3_option(c, name, o->help);
    if (o->type == OPTION_REFUSED && strcmp(name, o->name) == 0) {
        bool wanted = true;

        /* `-filer=false` asks for nothing. */
        if (option_parse_bool(value, &wanted) && !wanted)
            return 0;
        return config_error(command_table[cmd].name, where, "option '-%s': %s", name, o->help);
    }
    if (o->type == OPTION_IGNORED || o->type == OPTION_REFUSED) {
        if (!c->again)
            config_error(command_table[cmd].name, NULL, "option '-%s' is accepted but has no effect: %s", name, o->help);
        return 0;
    }
    value = option_unquote(value, bare, sizeof bare);
    if (o->offset == offsetof(struct config, tool.mount_options) && c->tool.mount_options[0] != '\0') { /* as in mount(8) */
        if (snprintf(joined, sizeof joined, "%s,%s", c->tool.mount_options, value) >= (int)sizeof joined)
            return config_error(command_table[cmd].name, where, "the values of option '-%s' are too long", name);
        value = joined;
    }
    if (!in_ini && option_suits_seaweedfs_s3(name, value)) {
        const char *why = store_value(c, o, value, why_buf, sizeof why_buf);

        if (why != NULL)
            return note_foreign_s3_option(c, name, why);
    }
    if (!in_ini && option_is_lenient(o)) {
        const char *why;

        if (value[0] == '\0' && o->dflt[0] != '\0')
            return 0;
        why = store_value(c, o, value, why_buf, sizeof why_buf);
        if (why != NULL && set_tolerated(c, cmd, o, name, value, why, where))
            return 0;
    }
    return take_value(c, cmd, o, name, value, where) != 0 ? -1 : note_origin(c, o, value, where);
}

/* `-filer.port` does not start a filer, so it is ignored where `-filer` is refused. */
static const struct option *find_with_groups(enum command_id cmd, const char *name, bool *twice)
{
    const struct option *o = find(cmd, name, twice);

    return o != NULL ? o : refused_group(cmd, name);
}

static bool is_daemon_option(const char *name)
{
    bool twice;

    return find(CMD_MASTER, name, &twice) != NULL || find(CMD_VOLUME, name, &twice) != NULL ||
           find(CMD_NBD, name, &twice) != NULL || find(CMD_S3, name, &twice) != NULL || find(CMD_FS, name, &twice) != NULL ||
           find_with_groups(CMD_SERVER, name, &twice) != NULL;
}

int option_set(struct config *c, enum command_id cmd, const char *name, const char *value, const char *where)
{
    bool twice;
    const struct option *o = find_with_groups(cmd, name, &twice);

    if (o != NULL && seaweedfs_variable_wins(c, o))
        return 0;
    if (o != NULL)
        return set_row(c, cmd, o, name, value, where, false);
    if (!is_daemon_option(name))
        return complain_unknown(cmd, name, twice, where);
    if (!c->again) /* SeaweedFS lets several commands share one -options file */
        config_error(command_table[cmd].name, where, "option '-%s' is ignored: it belongs to another command", name);
    return 0;
}

int option_set_in_section(struct config *c, enum command_id cmd, enum command_id section, const char *name, const char *value,
                          const char *where)
{
    char bare[4096];
    bool twice;
    const struct option *o = find(section, name, &twice);
    enum command_id other = section == CMD_MASTER ? CMD_VOLUME : CMD_MASTER;

    if (o == NULL && section != CMD_SERVER && !command_is_gateway(section) && find(other, name, &(bool){false}) != NULL)
        return config_error(command_table[section].name, where, "option '-%s' belongs under [%s]", name, command_table[other].name);
    if (o == NULL)
        return complain_unknown(section, name, twice, where);
    /* A gateway beside other daemons needs its own log and pid file, so their sections do not share such options. */
    if ((o->scope & SHARED) != 0 && section != CMD_SERVER && section != cmd &&
        (command_is_gateway(section) || command_is_gateway(cmd)))
        return 0;
    if ((o->scope & SHARED) != 0 && option_applies(o, cmd) && (section == CMD_MASTER || section == CMD_VOLUME)) {
        snprintf(bare, sizeof bare, "%s.%s", command_table[section].name, o->name); /* a daemon may have its own value */
        return set_row(c, cmd, find(CMD_SERVER, bare, &twice) ?: o, name, value, where, true);
    }
    if (option_applies(o, cmd))
        return set_row(c, cmd, o, name, value, where, true);
    /* The options of a daemon that is not started are checked all the same: a mistake is told now, not when it is started. */
    if (o->type == OPTION_REFUSED || o->type == OPTION_IGNORED)
        return 0;
    return take_value(c, section, o, name, option_unquote(value, bare, sizeof bare), where);
}

int option_defaults(struct config *c)
{
    char buf[256];

    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        const char *why;

        if (o->type == OPTION_IGNORED || o->type == OPTION_REFUSED)
            continue;
        why = store_value(c, o, o->dflt != NULL ? o->dflt : "", buf, sizeof buf);
        if (why != NULL) {
            fprintf(stderr, "dfs: default of option '-%s' %s\n", o->name, why);
            return -1;
        }
    }
    return 0;
}

/* ---- words ---- */

/* Splits "-name=value" or "--name"; false when it is no option. */
static bool split_word(const char *word, char *name, size_t cap, const char **value)
{
    const char *p = word, *eq;
    size_t n;

    if (p[0] != '-' || p[1] == '\0')
        return false;
    p += p[1] == '-' ? 2 : 1;
    if (*p == '\0')
        return false;
    eq = strchr(p, '=');
    n = eq != NULL ? (size_t)(eq - p) : strlen(p);
    if (n >= cap)
        n = cap - 1;
    memcpy(name, p, n);
    name[n] = '\0';
    *value = eq != NULL ? eq + 1 : NULL;
    return true;
}

/* The word at i goes behind all others; each walk that does so for all words leaves them in their order. */
static void word_last(int argc, char **argv, int i)
{
    char *word = argv[i];

    memmove(&argv[i], &argv[i + 1], (size_t)(argc - i - 1) * sizeof *argv);
    argv[argc - 1] = word;
}

/* The last n bytes of a word, so that ps does not show them. */
static void hide_value(char *word, size_t n)
{
    memset(word + strlen(word) - n, 'x', n);
}

/* Walks the words.  only: apply just this option (finding -options and -conf first), or NULL for all but those. */
static int walk(struct config *c, enum command_id cmd, int argc, char **argv, const char *only, int *rest)
{
    int i, end = argc; /* words behind `end` have been looked at */

    for (i = 0; i < end; i++) {
        char name[OPTION_NAME_MAX + 1];
        const char *value;
        const struct option *o;
        bool twice;

        if (strcmp(argv[i], "--") == 0) {
            i++;
            break;
        }
        if (!split_word(argv[i], name, sizeof name, &value)) {
            if (!command_table[cmd].mixed)
                break;
            word_last(argc, argv, i--);
            end--;
            continue;
        }
        if (strcmp(name, "h") == 0 || strcmp(name, "help") == 0)
            return 1;
        o = find_with_groups(cmd, name, &twice);
        if (o == NULL)
            return complain_unknown(cmd, name, twice, NULL);
        if (value == NULL && (o->type == OPTION_BOOL || (o->type == OPTION_REFUSED && strcmp(name, o->name) == 0)))
            value = "true";
        if (value == NULL && o->type == OPTION_IGNORED && o->dflt != NULL)
            value = "true";
        if (value == NULL && (o->type == OPTION_IGNORED || o->type == OPTION_REFUSED))
            value = i + 1 < end && argv[i + 1][0] != '-' ? argv[++i] : "";
        if (value == NULL) {
            if (++i >= end)
                return config_error(command_table[cmd].name, NULL, "option '-%s' needs a value", name);
            value = argv[i];
        }
        if (only != NULL && strcmp(o->name, only) != 0)
            continue;
        if (set_row(c, cmd, o, name, value, NULL, false) != 0)
            return -1;
        if (option_is_secret(o))
            hide_value(argv[i], strlen(value));
    }
    *rest = i;
    return 0;
}

/* `dfs delete FID -master X` would act on the default store before it failed at "-master".  A file may have such a name. */
static int check_no_late_option(enum command_id cmd, int argc, char **argv, int rest)
{
    if (command_table[cmd].mixed || (rest > 0 && strcmp(argv[rest - 1], "--") == 0))
        return 0;
    for (int i = rest; i < argc; i++) {
        char name[OPTION_NAME_MAX + 1];
        const char *value;

        if (split_word(argv[i], name, sizeof name, &value) && access(argv[i], F_OK) != 0)
            return config_error(command_table[cmd].name, NULL, "option '-%s' must come before '%s'; nothing was done", name,
                                argv[rest]);
    }
    return 0;
}

static int check_rest(enum command_id cmd, int argc, char **argv, int rest)
{
    const char *command = command_table[cmd].name;
    const char *near;
    int after;

    if (rest >= argc)
        return 0;
    if (command_table[cmd].args != NULL)
        return check_no_late_option(cmd, argc, argv, rest);
    const char *last_comma = rest > 0 ? strrchr(argv[rest - 1], ',') : NULL;

    if (rest > 0 && (argv[rest][0] == ',' || (last_comma != NULL && last_comma[1] == '\0')))
        return config_error(command, NULL, "'%s' is not an option; write a list without spaces", argv[rest]);
    near = command_nearest(command, argv[rest]);
    if (near != NULL && command_is_verb(argv[rest], near + strlen(command) + 1))
        return config_error(command, NULL, "'%s' must come before the options: dfs %s [OPTION ...]", argv[rest], near);
    if (near != NULL)
        return config_error(command, NULL, "unknown mode '%s'; did you mean %s?", argv[rest], near);
    if ((command_is_gateway(cmd) || cmd == CMD_VOLUME) && rest == 0 && strchr(argv[rest], '/') == NULL)
        return config_error(command, NULL, "unknown command '%s'; `dfs %s -h` lists the commands", argv[rest], command);
    if ((cmd == CMD_SERVER || cmd == CMD_VOLUME) && strchr(argv[rest], '/') != NULL) /* as MinIO takes it */
        return config_error(command, NULL, "'%s' is not an option; a data directory follows -dir", argv[rest]);
    after = argc - rest - 1;
    if (after == 0)
        return config_error(command, NULL, "'%s' is not an option", argv[rest]);
    return config_error(command, NULL, "'%s' is not an option, so the %d argument%s after it %s not read", argv[rest], after,
                        after == 1 ? "" : "s", after == 1 ? "was" : "were");
}

int option_parse(struct config *c, enum command_id cmd, int argc, char **argv, int *rest)
{
    const char *options_file;
    int rc;

    c->cmd = cmd;
    c->argc = argc;
    c->argv = argv;
    rc = walk(c, cmd, argc, argv, "conf", rest);
    if (rc == 0)
        rc = walk(c, cmd, argc, argv, "options", rest);
    if (rc == 0)
        rc = check_rest(cmd, argc, argv, *rest);
    if (rc != 0)
        return rc;
    options_file = c->common.options_file;
    rc = seaweedfs_settings_read(c, cmd);
    rc |= ini_read(c, cmd, c->common.conf_file);
    if (options_file[0] == '\0') /* the command line wins over a variable */
        options_file = c->common.options_file;
    if (options_file[0] != '\0')
        rc |= options_file_read(c, cmd, options_file);
    return rc | walk(c, cmd, argc, argv, NULL, rest);
}
