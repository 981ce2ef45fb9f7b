/* Puts removers and the retention of the trash into words. */
#include "cli/undo/undo_words.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

struct label {
    char text[LABEL_MAX + 16];
};

static struct label label_of(const char *text)
{
    struct label out;

    label_text(bytes_str(text != NULL ? text : ""), out.text, sizeof out.text);
    return out;
}

__attribute__((format(printf, 2, 3))) static void append(struct undo_words *words, const char *format, ...)
{
    size_t length = strlen(words->text);
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(words->text + length, sizeof words->text - length, format, arguments);
    va_end(arguments);
}

/* A list mostly repeats one user, whose name may come from the network. */
static const char *name_of_user(uint64_t user)
{
    static uint64_t known;
    static struct label name;

    if (user != known) {
        const struct passwd *entry = getpwuid((uid_t)(user - 1));

        name = label_of(entry != NULL ? entry->pw_name : "");
        known = user;
    }
    return name.text;
}

struct undo_words undo_words_of_remover(const struct undone *item)
{
    struct label access_key = label_of(item->access_key), host = label_of(item->host);
    const char *by = item->by_undo ? " of" : " by";
    struct undo_words out = {""};

    if (item->by_undo || item->by_lifecycle)
        append(&out, " by %s", item->by_undo ? "an undo" : "a lifecycle rule");
    if (strcmp(access_key.text, "-") == 0)
        append(&out, "%s an anonymous client", by);
    else if (access_key.text[0] != '\0')
        append(&out, "%s the key '%s'", by, access_key.text);
    if (item->user != 0)
        append(&out, "%s the user %" PRIu64, by, item->user - 1);
    if (item->user != 0 && name_of_user(item->user)[0] != '\0')
        append(&out, " (%s)", name_of_user(item->user));
    if (host.text[0] != '\0')
        append(&out, " on the host '%s'", host.text);
    if (item->key != 0)
        append(&out, " with the key %016" PRIx64, item->key);
    return out;
}

const char *undo_words_of_reversal(const struct tool_options *o, const struct undone *item)
{
    if (!item->by_undo)
        return "";
    return o->dry_run ? " This would revert that undo." : " This has reverted that undo.";
}

struct undo_words undo_words_of_run(uint64_t since_s)
{
    struct undo_words out = {""};

    append(&out, "began at %s. For another time, add -since; this one is -since @%" PRIu64, phrase_time(since_s).text, since_s);
    return out;
}

void undo_say_left(const struct tool_options *o, const char *things, const char *advice, const char *address, uint64_t since_s,
                   bool overwrites)
{
    struct advice_command reach = {""}; /* a path inside a mount needs neither */

    if (o->key_file[0] != '\0')
        reach = advice_command(" -keyFile %s", o->key_file);
    else if (strstr(address, "://") != NULL)
        reach = advice_command(" -master %s", o->server);
    tool_say(o, "Left in the trash: %s. %s: dfs undo%s -since @%" PRIu64 "%s%s%s\n", things, advice, reach.text, since_s,
             o->is_prefix ? " -prefix" : "", overwrites ? " -overwrite" : "", advice_command(" %s", address).text);
}

struct undo_words undo_words_of_retention(const char *things, uint64_t retention_ms)
{
    struct undo_words out = {""};

    append(&out, "The trash keeps %s for %s, or for less when space is short", things,
           retention_ms != 0 ? phrase_span(retention_ms / 1000).text : "the gateways' -undoDays");
    return out;
}
