/* dfs.ini by inih, SeaweedFS's -options files, and the few environment variables that its deployments set. */
#include "conf/ini.h"

#include <ini.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/security/security_settings.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "net/sys/text_file.h"

#define LINE_MAX_BYTES 8192
#define WALK_STACK_BYTES 65536u
#define FILE_BYTES_MAX (16u << 20)
#define NO_PAIR          "expected `name = value`, a [section] or a comment"
#define TOO_LONG         "the line is longer than 8190 bytes"

struct line_reader {
    struct text_file file;
    char *rest; /* NULL at the end */
    const char *path;
    unsigned line;
    char where[1024];     /* "path:line" */
    bool comments_behind; /* a comment may stand behind a value */
    int rc;               /* not 0: there was a mistake */
};

struct ini_walk {
    struct security_settings *security;
    struct config *config; /* NULL: only [security] is read */
    enum command_id cmd;
    const char *text;           /* NULL: the file in.path is read */
    ini_section_cb *on_section; /* NULL: it is dfs.ini */
    options_line_cb *on_line;
    void *arg;
    struct line_reader in;
    char *rest; /* of the line, still to be handed on */
    char value[LINE_MAX_BYTES]; /* the pieces of it so far */
    bool joining;
    int section;        /* index of sections[]; -1: an unknown one, which is a mistake once something stands in it */
    char unknown[1200]; /* its place and name */
    int meant;          /* the one that it is much like, or -1 */
};

/* Each takes the options' names as that command does. */
static const struct {
    const char *name;
    enum command_id cmd;
} sections[] = {{"common", CMD_SERVER}, {"master", CMD_MASTER}, {"volume", CMD_VOLUME}, {"nbd", CMD_NBD},
                {"s3", CMD_S3},         {"fs", CMD_FS},         {"security", CMD_COUNT}};

/* A file that was named, or found, must be readable or the start ends: whoever wrote it does not expect defaults in its place. */
static int open_file(struct line_reader *t, const char *text)
{
    int rc = text != NULL ? text_file_copy(t->path, bytes_str(text), &t->file)
                          : text_file_read(t->path, TEXT_ANY_FILE, FILE_BYTES_MAX, &t->file);

    t->rest = rc == 0 ? t->file.text : NULL;
    return rc == 0 ? 0 : config_error(NULL, NULL, "%s", t->file.error);
}

/* In UTF-8 (0xc2 in front), or in Latin-1, where it is no byte of another character. */
static bool has_no_break_space(const char *text)
{
    for (const char *p = text; (p = strchr(p, '\xa0')) != NULL; p++)
        if (p == text || (unsigned char)p[-1] < 0x80 || p[-1] == '\xc2')
            return true;
    return false;
}

/* A comment behind a value begins with a blank and '#' or, as inih has it, ';'. */
static void cut_comment(char *line)
{
    char quote = '\0';

    for (char *p = line; *p != '\0'; p++) {
        if (quote != '\0')
            quote = *p == quote ? '\0' : quote;
        else if ((*p == '"' || *p == '\'') && strchr(p + 1, *p) != NULL)
            quote = *p;
        else if ((*p == '#' || *p == ';') && p > line && (p[-1] == ' ' || p[-1] == '\t'))
            *p = '\0';
        if (*p == '\0')
            return;
    }
}

/* Why the line cannot be what its writer meant; NULL: nothing is wrong.  Editors save text in forms that would be misread here
 * without an error: a file whose lines are all one comment, a path whose name begins with an invisible blank. */
static const char *what_is_no_text(const char *line)
{
    const char *cr = strchr(line, '\r');

    if (strlen(line) > LINE_MAX_BYTES - 2)
        return TOO_LONG;
    if (cr != NULL && cr[strspn(cr, "\r\n")] != '\0')
        return "the line contains a carriage return: save the file with Unix or Windows line endings";
    return NULL;
}

static char *trim(char *p)
{
    char *end;

    p += strspn(p, " \t");
    end = p + strlen(p);
    while (end > p && strchr(" \t\r\n", end[-1]) != NULL)
        end--;
    *end = '\0';
    return p;
}

/* The next line, from its first character that is no blank; NULL at the end, or where the file is no text. */
static char *next_line(struct line_reader *t)
{
    char *p = strsep(&t->rest, "\n");

    snprintf(t->where, sizeof t->where, "%s:%u", t->path, ++t->line);
    if (p == NULL)
        return NULL;
    const char *wrong = what_is_no_text(p);

    if (wrong != NULL) {
        t->rc = config_error(NULL, t->where, "%s", wrong);
        return NULL;
    }
    p += strspn(p, " \t");
    if (*p == '#' || *p == ';')
        *p = '\0';
    if (t->comments_behind)
        cut_comment(p);
    if (has_no_break_space(p))
        wrong = "the line contains a no-break space, perhaps copied from a web page: replace it with a normal space";
    else if (strstr(p, "\u200b") != NULL || strstr(p, "\u202f") != NULL || strstr(p, "\ufeff") != NULL)
        wrong = "the line contains an invisible character, perhaps copied from a web page: retype the line";
    if (wrong != NULL) {
        t->rc = config_error(NULL, t->where, "%s", wrong);
        *p = '\0';
    }
    return trim(p);
}

static void enter_section(struct ini_walk *w, char *line)
{
    char *end = strchrnul(line, ']');
    const char *name;
    int nearest = 0;

    if (*end == '\0')
        w->in.rc = config_error(NULL, w->in.where, "a section name must end with ']'");
    else if (w->on_section != NULL && end[1] != '\0')
        w->in.rc = config_error(NULL, w->in.where, "a section name must be alone on its line");
    else if (end[1 + strcspn(end + 1, "=;#")] == '=')
        config_error(NULL, w->in.where, "note: text after a section name is ignored: put it on its own line");
    *end = '\0';
    name = trim(line + 1);
    if (w->on_section != NULL) {
        w->in.rc |= w->on_section(w->arg, name, w->in.where);
        return;
    }
    for (int i = 1; i < (int)ARRAY_LEN(sections); i++)
        if (name_distance(name, sections[i].name) < name_distance(name, sections[nearest].name))
            nearest = i;
    w->section = nearest;
    if (name[0] == '\0' || strcasecmp(name, sections[nearest].name) == 0)
        return;
    w->section = -1;
    snprintf(w->unknown, sizeof w->unknown, "%s: unknown section [%.80s]", w->in.where, name);
    w->meant = name_distance(name, sections[nearest].name) <= 2 ? nearest : -1;
}

/* The next `name = value`.  inih tells only of the first line that it cannot read, so it is given no others. */
static char *next_pair(struct ini_walk *w)
{
    char *line;

    while ((line = next_line(&w->in)) != NULL) {
        if (line[0] == '[')
            enter_section(w, line);
        else if (strpbrk(line, "=:") != NULL)
            break;
        else if (line[0] != '\0')
            w->in.rc = config_error(NULL, w->in.where, NO_PAIR);
    }
    return line;
}

/* Reads a line for inih.  It is counted here, because inih tells its handler no line number.  inih's buffer is small, so a long
 * list is given to it in pieces that end with a comma; each but the first begins with a blank, by which inih takes it for more of
 * the value. */
static char *read_line(char *buf, int cap, void *stream)
{
    struct ini_walk *w = stream;
    size_t room = (size_t)cap - 3, n, more = w->rest != NULL;

    /* Without the blanks in front, which would make inih take the line for more of the value before it. */
    if (!more)
        w->rest = next_pair(w);
    if (w->rest == NULL)
        return NULL;
    n = strlen(w->rest);
    if (n > room) {
        n = room;
        while (n > 0 && w->rest[n - 1] != ',')
            n--;
    }
    if (n == 0 && w->rest[0] != '\0') {
        w->in.rc = config_error(NULL, w->in.where, "more than %zu bytes without a comma", room);
        w->rest[0] = '\0';
        w->joining = false;
    }
    snprintf(buf, (size_t)cap, "%s%.*s\n", more ? " " : "", (int)n, w->rest);
    w->rest = w->rest[n] != '\0' ? w->rest + n : NULL;
    return buf;
}

/* Puts the pieces of a value together again; false while more are to come. */
static bool join(struct ini_walk *w, const char **value)
{
    size_t have = w->joining ? strlen(w->value) : 0;

    if (!w->joining && w->rest == NULL)
        return true;
    snprintf(w->value + have, sizeof w->value - have, "%s", *value);
    w->joining = w->rest != NULL;
    *value = w->value;
    return !w->joining;
}

bool ini_can_be_read_again(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

static int security_pair(struct ini_walk *w, const char *name, const char *value)
{
    char bare[LINE_MAX_BYTES];

    if (!ini_can_be_read_again(w->in.path))
        return config_error(NULL, w->in.where, "[security] is read more than once, so it must be in a regular file");
    if (security_settings_set(w->security, name, option_unquote(value, bare, sizeof bare), w->in.line) == 0)
        return 0;
    return w->config != NULL ? config_error(NULL, NULL, "%s", w->security->error) : -1;
}

static int on_pair(void *user, const char *, const char *name, const char *value)
{
    struct ini_walk *w = user;

    if (!join(w, &value))
        return 1;
    if (w->on_line != NULL) {
        w->in.rc |= w->on_line(w->arg, name, value, w->in.where);
        return 1;
    }
    if (w->section < 0 && w->config != NULL) {
        const char *hint = strcasestr(w->unknown, "[server]") != NULL ? "; options of `dfs server` belong in [common]" : "";

        w->in.rc = config_error(NULL, w->unknown,
                                "the sections are [common], [master], [volume], [nbd], [s3], [fs] and [security]%s", hint);
        w->section = w->meant;
    }
    if (w->section < 0)
        return 1;
    name += strspn(name, "-"); /* as on the command line */
    if (sections[w->section].cmd == CMD_COUNT)
        w->in.rc |= security_pair(w, name, value);
    else if (w->config != NULL)
        w->in.rc |= option_set_in_section(w->config, w->cmd, sections[w->section].cmd, name, value, w->in.where);
    return 1;
}

const char *ini_find(const char *path)
{
    static const char *const places[] = {"dfs.ini", INI_OF_SERVICE};
    const char *variable = getenv("DFS_CONF");

    if (path[0] != '\0')
        return path;
    if (variable != NULL && variable[0] != '\0')
        return variable;
    for (size_t i = 0; i < ARRAY_LEN(places); i++)
        if (access(places[i], F_OK) == 0)
            return places[i];
    return NULL;
}

/* The file may hold keys, so what it has passed through is wiped: our buffers, and inih's on the stack. */
static int walk_file(struct ini_walk *w)
{
    w->in.comments_behind = true;
    w->in.rc = open_file(&w->in, w->text);
    int bad = ini_parse_stream(read_line, w, on_pair, w);
    int rc = w->in.rc;

    text_file_release(&w->in.file);
    if (rc == 0 && bad != 0)
        rc = config_error(NULL, w->in.path, "in one line " NO_PAIR);
    explicit_bzero(w, sizeof *w);
    sodium_stackzero(WALK_STACK_BYTES);
    return rc;
}

int ini_read(struct config *c, enum command_id cmd, const char *path)
{
    struct ini_walk w = {.config = c, .cmd = cmd, .in.path = ini_find(path)};
    struct security_settings *unused;
    int rc;

    if (w.in.path == NULL || !command_is_daemon(cmd))
        return 0;
    c->ini_path = w.in.path;
    w.security = unused = sodium_init() != -1 ? sodium_malloc(sizeof *unused) : NULL;
    if (unused == NULL)
        return config_error(NULL, NULL, "out of memory");
    security_settings_init(unused);
    security_settings_begin(unused, w.in.path);
    rc = walk_file(&w);
    sodium_free(unused);
    return rc;
}

int ini_read_security(struct security_settings *s, const char *path)
{
    struct ini_walk w = {.security = s, .in.path = path};

    return ini_can_be_read_again(path) ? walk_file(&w) : 0;
}

int ini_each(const char *path, const char *text, ini_section_cb *on_section, options_line_cb *on_line, void *arg)
{
    return walk_file(&(struct ini_walk){.text = text, .on_section = on_section, .on_line = on_line, .arg = arg, .in.path = path});
}

/* Ends the name and returns the value: `name=value`, `name value` or `name: value`, as SeaweedFS reads them. */
static char *split_pair(char *name)
{
    static char alone[] = "true";
    char *p = name + strcspn(name, "= \t:"), end = *p;

    if (end == '\0')
        return alone;
    *p++ = '\0';
    p += strspn(p, " \t");
    if ((end == ' ' || end == '\t') && (*p == '=' || (*p == ':' && (p[1] == ' ' || p[1] == '\t'))))
        p++;
    return trim(p);
}

int options_file_each(const char *path, options_line_cb *on_line, void *arg)
{
    struct line_reader t = {.path = path};
    char *line;

    t.rc = open_file(&t, NULL);
    while ((line = next_line(&t)) != NULL) {
        char *name = line + strspn(line, "-");

        if (line[0] != '\0')
            t.rc |= on_line(arg, name, split_pair(name), t.where);
    }
    text_file_release(&t.file);
    return t.rc;
}

struct options_target {
    struct config *config;
    enum command_id cmd;
};

static int set_option(void *arg, const char *name, const char *value, const char *where)
{
    const struct options_target *t = arg;

    return option_set(t->config, t->cmd, name, value, where);
}

int options_file_read(struct config *c, enum command_id cmd, const char *path)
{
    return options_file_each(path, set_option, &(struct options_target){c, cmd});
}
