#include "cli/mount/mount_helper.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "conf/option.h"
#include "gateway/fs/fuse/flags.h"

#define EXIT_INVOCATION   1
#define EXIT_MOUNT_FAILED 32
#define OPTIONS_BYTES_MAX 4096u
#define WORDS_MAX         64u

struct translation {
    bool is_sloppy;
    char flags[OPTIONS_BYTES_MAX];     /* the value of -o */
    char words[2 * OPTIONS_BYTES_MAX]; /* the other options, each with a NUL after it */
    size_t words_bytes;
    int argc;
    char *argv[WORDS_MAX];
};

bool mount_helper_is_named(const char *program)
{
    return strcmp(basename(program), "mount.dfs") == 0 || strcmp(basename(program), "mount.fuse.dfs") == 0;
}

/* As in `security=/etc/dfs/security.toml`. */
static bool is_option_of_command(const char *word)
{
    size_t n = strcspn(word, "=");

    for (const struct option *o = option_table; word[n] == '=' && o < option_table + option_count; o++)
        if (option_applies(o, CMD_MOUNT) && bytes_eq(bytes_str(o->name), bytes_of(word, n)))
            return true;
    return false;
}

/* Returns false if there are too many. */
static bool translate_options(struct translation *t, char *options)
{
    struct bytes list = bytes_str(options);
    unsigned flags = 0;

    if (strlen(options) >= OPTIONS_BYTES_MAX - 1)
        return false;
    for (struct bytes next; mount_flags_next(&list, &next);) {
        char *word = options + (next.p - options);

        word[next.n] = '\0';
        if (is_option_of_command(word)) {
            if (t->argc == WORDS_MAX - 3)
                return false;
            t->argv[t->argc++] = t->words + t->words_bytes;
            t->words_bytes += (size_t)snprintf(t->words + t->words_bytes, sizeof t->words - t->words_bytes, "-%s", word) + 1;
        } else if (mount_flags_apply(&flags, bytes_str(word)) || !t->is_sloppy) {
            snprintf(t->flags + strlen(t->flags), sizeof t->flags - strlen(t->flags), "%s,", word);
        }
    }
    return true;
}

static int usage(void)
{
    fputs("usage: mount.dfs HOSTS:/NAME[@SNAP][/DIR] MOUNTPOINT [-sfnv] [-o OPTIONS]\n", stderr);
    return EXIT_INVOCATION;
}

int mount_helper_run(int argc, char **argv, int (*run)(int argc, char **argv))
{
    struct translation t = {.argc = 4, .argv = {argv[0], (char[]){"mount"}, (char[]){"-o"}, t.flags}};
    char *options = NULL;
    bool is_fake = false;

    opterr = 0;
    for (int letter; (letter = getopt(argc, argv, "sfnvo:")) != -1;) {
        if (letter == '?' || (letter == 'o' && options != NULL))
            return usage();
        options = letter == 'o' ? optarg : options;
        t.is_sloppy |= letter == 's';
        is_fake |= letter == 'f';
    }
    if (argc - optind != 2)
        return usage();
    if (options != NULL && !translate_options(&t, options))
        return tool_complain("mount", "the list of options is too long");
    if (is_fake)
        return 0;
    t.argv[t.argc++] = argv[optind];
    t.argv[t.argc++] = argv[optind + 1];
    int status = run(t.argc, t.argv);
    return status == 0 ? 0 : status == 2 ? EXIT_INVOCATION : EXIT_MOUNT_FAILED;
}
