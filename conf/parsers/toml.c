/* A recursive descent parser.  The first error is kept and consumes the input, so loops need no error check of their own. */
#include "conf/parsers/toml.h"

#include <stdlib.h>
#include <string.h>

#include "net/text/ascii.h"

struct text {
    char *p;
    size_t n, cap;
};

struct parser {
    struct bytes rest;
    unsigned line;
    const char *wrong;
    struct text name, value;
    toml_entry_cb *on_entry;
    void *arg;
};

static void fail(struct parser *t, const char *why)
{
    if (t->wrong == NULL)
        t->wrong = why;
    t->rest.n = 0;
}

static char peek(const struct parser *t)
{
    return t->rest.n != 0 ? t->rest.p[0] : '\0';
}

static char next(struct parser *t)
{
    char c = peek(t);

    if (t->rest.n != 0)
        t->rest = bytes_of(t->rest.p + 1, t->rest.n - 1);
    return c;
}

static bool is_at(const struct parser *t, const char *word)
{
    return t->rest.n >= strlen(word) && memcmp(t->rest.p, word, strlen(word)) == 0;
}

static bool take(struct parser *t, const char *word)
{
    if (!is_at(t, word))
        return false;
    t->rest = bytes_of(t->rest.p + strlen(word), t->rest.n - strlen(word));
    return true;
}

/* Names the characters that editors and web pages leave in a text, because they look correct on the screen. */
static void unexpected(struct parser *t, const char *why)
{
    if (is_at(t, "\xc2\xa0") || is_at(t, "\xa0"))
        why = "the line contains a no-break space: replace it with a normal space";
    else if (is_at(t, "\xe2\x80"))
        why = "the line contains a typographic quote or an invisible character: use plain quotes and spaces";
    else if (is_at(t, "\r") && !is_at(t, "\r\n"))
        why = "the line contains a carriage return: save the file with Unix or Windows line endings";
    fail(t, why);
}

static void put(struct parser *t, struct text *to, char c)
{
    if (to->n + 1 < to->cap)
        to->p[to->n++] = c;
    else
        fail(t, "the name or the value is too long");
}

static void skip_blanks(struct parser *t)
{
    while (ascii_is_blank(peek(t)))
        next(t);
}

static bool take_newline(struct parser *t)
{
    bool found = take(t, "\n") || take(t, "\r\n");

    t->line += found;
    return found;
}

static void skip_comment(struct parser *t)
{
    skip_blanks(t);
    if (take(t, "#"))
        while (t->rest.n != 0 && peek(t) != '\n' && peek(t) != '\r')
            next(t);
}

static void skip_empty_lines(struct parser *t)
{
    do
        skip_comment(t);
    while (take_newline(t));
}

/* ---- strings ---- */

#define BAD_ESCAPE "invalid escape sequence: double the backslash, or use 'single quotes'"

static void read_code_point(struct parser *t, struct text *to, int digits)
{
    static const uint8_t first_byte[] = {0, 0xc0, 0xe0, 0xf0};
    uint32_t c = 0;
    int more;

    for (; digits > 0 && ascii_hex(peek(t)) >= 0; digits--)
        c = c << 4 | (uint32_t)ascii_hex(next(t));
    if (digits > 0 || c == 0 || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
        fail(t, BAD_ESCAPE);
    more = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);
    put(t, to, (char)(first_byte[more] | c >> 6 * more));
    while (more-- > 0)
        put(t, to, (char)(0x80 | (c >> 6 * more & 0x3f)));
}

static void read_escape(struct parser *t, struct text *to, bool many_lines)
{
    static const char letters[] = "btnfr\"\\", meanings[] = "\b\t\n\f\r\"\\";
    const char *letter = memchr(letters, peek(t), sizeof letters - 1);

    if (letter != NULL) {
        next(t);
        put(t, to, meanings[letter - letters]);
    } else if (ascii_lower(peek(t)) == 'u') {
        read_code_point(t, to, next(t) == 'u' ? 4 : 8);
    } else { /* a backslash at the end of a line continues the string */
        skip_blanks(t);
        if (!many_lines || !take_newline(t))
            fail(t, BAD_ESCAPE);
        do
            skip_blanks(t);
        while (take_newline(t));
    }
}

static bool is_quote(char c)
{
    return c == '"' || c == '\'';
}

static void read_string(struct parser *t, struct text *to)
{
    char quote = next(t);
    const char three[] = {quote, quote, quote, '\0'}, *two = three + 1, *one = three + 2;
    bool many_lines = take(t, two);
    unsigned first_line = t->line;

    if (many_lines)
        take_newline(t);
    while (t->wrong == NULL && !take(t, many_lines ? three : one)) {
        if (t->rest.n == 0 || (!many_lines && (peek(t) == '\n' || peek(t) == '\r'))) {
            bool has_stray_return = t->rest.n > 1 && t->rest.p[0] == '\r' && t->rest.p[1] == quote;

            t->line = first_line;
            fail(t, has_stray_return ? "the text ends with a carriage return, as in a file from Windows: remove it"
                                     : "the closing quote is missing");
        } else if (quote == '"' && take(t, "\\")) {
            read_escape(t, to, many_lines);
        } else {
            t->line += peek(t) == '\n';
            put(t, to, next(t));
        }
    }
    for (int i = 0; many_lines && i < 2 && take(t, one); i++) /* the last three close it */
        put(t, to, quote);
}

/* ---- names and values ---- */

static bool is_of_name(char c)
{
    return ascii_is_alnum(c) || c == '_' || c == '-';
}

#define NO_ENTRY "expected `name = value`, a [section] or a # comment"

/* Appends to the name of the enclosing table. */
static void read_name(struct parser *t)
{
    do {
        skip_blanks(t);
        if (t->name.n != 0)
            put(t, &t->name, '.');
        size_t before = t->name.n;
        if (is_quote(peek(t)))
            read_string(t, &t->name);
        else
            while (is_of_name(peek(t)))
                put(t, &t->name, next(t));
        if (t->name.n == before)
            unexpected(t, NO_ENTRY);
        skip_blanks(t);
    } while (take(t, "."));
}

#define NO_VALUE "a value must be a string in \"quotes\", a number, true or false"

static bool is_bare_value(const char *word)
{
    size_t digits = strspn(word, "0123456789");
    char *end;

    if (strcmp(word, "true") == 0 || strcmp(word, "false") == 0)
        return true;
    if (digits >= 2 && (word[digits] == '-' || word[digits] == ':')) /* a date or a time */
        return word[strspn(word, "0123456789-:.+TtZz ")] == '\0';
    if (word[0] == '0' && (word[1] == 'o' || word[1] == 'b'))
        (void)strtoull(word + 2, &end, word[1] == 'o' ? 8 : 2);
    else
        (void)strtod(word, &end);
    return end != word && *end == '\0';
}

static bool continues_bare_value(const struct parser *t)
{
    bool before_time = peek(t) == ' ' && t->rest.n > 3 && ascii_is_digit(t->rest.p[1]) && t->rest.p[3] == ':';

    return is_of_name(peek(t)) || peek(t) == '.' || peek(t) == ':' || peek(t) == '+' || before_time;
}

static void read_scalar(struct parser *t)
{
    size_t start = t->value.n;

    if (is_quote(peek(t))) {
        read_string(t, &t->value);
        return;
    }
    take(t, "+");
    while (continues_bare_value(t))
        if (t->value.n == start || !take(t, "_"))
            put(t, &t->value, next(t));
    t->value.p[t->value.n] = '\0';
    if (!is_bare_value(t->value.p + start))
        unexpected(t, NO_VALUE);
}

static void read_inline_table(struct parser *t);

/* Lists within the list are flattened. */
static void read_list(struct parser *t)
{
    size_t open = 1;

    for (skip_empty_lines(t); t->wrong == NULL; skip_empty_lines(t)) {
        if (take(t, "[")) {
            open++;
            continue;
        }
        if (take(t, "]")) {
            if (--open == 0)
                return;
        } else if (take(t, "{")) {
            read_inline_table(t);
            t->value.n = 0;
        } else {
            if (t->value.n != 0)
                put(t, &t->value, ',');
            read_scalar(t);
        }
        skip_empty_lines(t);
        if (!take(t, ",") && peek(t) != ']')
            unexpected(t, "a comma or the closing ] is missing");
    }
}

static void tell(struct parser *t, const char *value, unsigned line)
{
    const char *why;

    t->name.p[t->name.n] = t->value.p[t->value.n] = '\0';
    why = t->wrong == NULL ? t->on_entry(t->arg, t->name.p, value, line) : NULL;
    if (why != NULL) {
        t->line = line;
        fail(t, why);
    }
}

/* Each inline table makes the name longer, so TOML_NAME_MAX bounds the depth. */
static void read_pair(struct parser *t)
{
    size_t table_n = t->name.n;
    unsigned line = t->line;

    read_name(t);
    if (!take(t, "="))
        unexpected(t, NO_ENTRY);
    skip_blanks(t);
    t->value.n = 0;
    if (take(t, "{")) {
        read_inline_table(t);
    } else {
        if (take(t, "["))
            read_list(t);
        else
            read_scalar(t);
        tell(t, t->value.p, line);
    }
    skip_blanks(t);
    t->name.n = table_n;
}

static void read_inline_table(struct parser *t)
{
    for (skip_blanks(t); t->wrong == NULL && !take(t, "}"); skip_blanks(t)) {
        read_pair(t);
        if (!take(t, ",") && peek(t) != '}')
            unexpected(t, "a comma or the closing } is missing");
    }
}

static void read_table_head(struct parser *t)
{
    bool in_array = take(t, "[");

    t->name.n = 0;
    read_name(t);
    if (!take(t, in_array ? "]]" : "]"))
        unexpected(t, "the closing ] is missing");
    tell(t, NULL, t->line);
}

const char *toml_parse(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg)
{
    char name[TOML_NAME_MAX], value[TOML_VALUE_MAX];
    struct parser t = {text, 1, NULL, {name, 0, sizeof name}, {value, 0, sizeof value}, on_entry, arg};

    for (skip_empty_lines(&t); t.rest.n != 0; skip_empty_lines(&t)) {
        if (take(&t, "["))
            read_table_head(&t);
        else
            read_pair(&t);
        skip_comment(&t);
        if (t.rest.n != 0 && !take_newline(&t))
            unexpected(&t, "only a # comment may follow on this line");
    }
    explicit_bzero(value, sizeof value);
    *line = t.line;
    return t.wrong;
}
