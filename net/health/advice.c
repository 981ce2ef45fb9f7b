/* Builds suggested commands, and completes them where a tool prints them. */
#include "net/health/advice.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "needle/check.h"
#include "net/addr.h"
#include "net/text/printable.h"

#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,:/@%+"
#define COMMAND_START ": dfs "
#define MASTER_OPTION " -master "

static struct {
    const char *security_file, *config_dir;
} given;

struct writer {
    struct advice_command command;
    size_t length; /* may exceed the buffer */
};

static void put(struct writer *w, const char *text, size_t n)
{
    if (w->length + n < sizeof w->command.text)
        memcpy(w->command.text + w->length, text, n);
    w->length += n;
}

/* The quoting $'...' of bash, zsh and POSIX.1-2024, which can spell any byte. */
static void put_escaped_word(struct writer *w, const char *word)
{
    char escape[8];

    put(w, "$'", 2);
    for (size_t n; *word != '\0'; word += n) {
        n = *word == '\'' || *word == '\\' ? 0 : printable_length(bytes_str(word));
        if (n > 0) {
            put(w, word, n);
        } else {
            put(w, escape, (size_t)snprintf(escape, sizeof escape, "\\%03o", (unsigned char)*word));
            n = 1;
        }
    }
    put(w, "'", 1);
}

static void put_word(struct writer *w, const char *word)
{
    if (word[0] != '\0' && word[strspn(word, PLAIN_CHARACTERS)] == '\0') {
        put(w, word, strlen(word));
        return;
    }
    if (!printable_is_all(bytes_str(word))) {
        put_escaped_word(w, word);
        return;
    }
    put(w, "'", 1);
    for (; *word != '\0'; word++)
        put(w, *word == '\'' ? "'\\''" : word, *word == '\'' ? 4 : 1);
    put(w, "'", 1);
}

static int is_same_entry(struct bytes entry, void *other)
{
    return bytes_eq(entry, *(const struct bytes *)other);
}

/* Appends an entry of a list of masters, without a gRPC port that is the default for its port.  It skips one that is there
 * already, because a node lists its own master before its peers, which may include it.  That list must keep its text, because
 * the file of the remembered masters (net/client/master_map.h) is valid only for the same one. */
static int put_master(struct bytes entry, void *writer)
{
    struct writer *w = writer;
    const char *colon = memrchr(entry.p, ':', entry.n);
    const char *dot = memrchr(entry.p, '.', entry.n);
    struct addr a;

    if (colon != NULL && dot != NULL && dot > colon && addr_parse(entry, &a) == 0 &&
        a.grpc_port == a.port + ADDR_GRPC_PORT_STEP)
        entry.n = (size_t)(dot - entry.p);
    if (addr_list_each(bytes_str(w->command.text), is_same_entry, &entry) != 0)
        return 0;
    if (w->length > 0)
        put(w, ",", 1);
    put(w, entry.p, entry.n);
    return 0;
}

static void put_masters(struct writer *w, const char *masters)
{
    struct writer list = {0};

    addr_list_each(bytes_str(masters), put_master, &list);
    put_word(w, list.length < sizeof list.command.text ? list.command.text : masters);
}

static bool is_value_of_master(const char *fmt, const char *directive)
{
    size_t n = strlen(MASTER_OPTION);

    return (size_t)(directive - fmt) >= n && memcmp(directive - n, MASTER_OPTION, n) == 0;
}

/* Whether the %s at `directive` is the command's last word, and not the value of an option. */
static bool is_last_argument(const char *fmt, const char *directive)
{
    const char *blank = directive > fmt ? memrchr(fmt, ' ', (size_t)(directive - fmt) - 1) : NULL;

    return directive[2] == '\0' && blank != NULL && blank[1] != '-';
}

struct advice_command advice_command(const char *fmt, ...)
{
    struct writer w = {0};
    char number[16];
    va_list ap;

    va_start(ap, fmt);
    for (const char *p = fmt; *p != '\0'; p++) {
        if (*p != '%') {
            put(&w, p, 1);
        } else if (*++p == 's') {
            const char *word = va_arg(ap, const char *);

            if (word[0] == '-' && is_last_argument(fmt, p - 1))
                put(&w, "-- ", 3);
            if (is_value_of_master(fmt, p - 1))
                put_masters(&w, word);
            else
                put_word(&w, word);
        } else {
            CHECK(*p == 'u');
            put(&w, number, (size_t)snprintf(number, sizeof number, "%u", va_arg(ap, unsigned)));
        }
    }
    va_end(ap);
    return w.length < sizeof w.command.text ? w.command : (struct advice_command){"(the command is too long to show)"};
}

void advice_set_security_file(const char *path)
{
    given.security_file = path;
}

void advice_set_config_dir(const char *path)
{
    given.config_dir = path;
}

/* Returns the length of the command before a "--" that ends its options, or the whole length. */
static size_t options_length(const char *command, size_t length)
{
    bool is_quoted = false;

    for (size_t i = 0; i < length; i++) {
        if (!is_quoted && length - i >= 4 && memcmp(command + i, " -- ", 4) == 0)
            return i;
        if (!is_quoted && command[i] == '\\')
            i++;
        else if (command[i] == '\'')
            is_quoted = !is_quoted;
    }
    return length;
}

void advice_print(FILE *out, const char *line, size_t length)
{
    const char *start = memmem(line, length, COMMAND_START, strlen(COMMAND_START));
    size_t head = start != NULL ? (size_t)(start - line) + strlen(COMMAND_START) : length;
    bool is_command = start != NULL && line[length - 1] != '.';
    size_t tail = head + options_length(line + head, length - head);

    printable_write(out, bytes_of(line, head));
    if (is_command && given.config_dir != NULL)
        fputs(advice_command("-config_dir %s ", given.config_dir).text, out);
    printable_write(out, bytes_of(line + head, tail - head));
    if (is_command && given.security_file != NULL)
        fputs(advice_command(" -security %s", given.security_file).text, out);
    printable_write(out, bytes_of(line + tail, length - tail));
}

struct advice_command advice_size(uint64_t bytes)
{
    static const char *const units[] = {"", "k", "m", "g", NULL};
    struct advice_command size;
    size_t unit = 0;

    for (; bytes != 0 && bytes % 1024 == 0 && units[unit + 1] != NULL; unit++)
        bytes /= 1024;
    snprintf(size.text, sizeof size.text, "%" PRIu64 "%s", bytes, units[unit]);
    return size;
}
