/* Help in its five forms. */
#include "cli/help.h"

#include <ctype.h>
#include <string.h>

#include "cli/version.h"
#include "needle/check.h"

const char *version_text(void)
{
#if defined(__x86_64__)
    return DFS_VERSION " linux amd64";
#elif defined(__aarch64__)
    return DFS_VERSION " linux arm64";
#else
    return DFS_VERSION " linux";
#endif
}

static const char *const headings[] = {
    [GROUP_DAEMONS] = "run a daemon",
    [GROUP_REPORTS] = "look at the cluster",
    [GROUP_FILES] = "blobs and other data",
    [GROUP_VOLUMES] = "collections and volumes",
    [GROUP_ERASURE] = "erasure coding",
    [GROUP_SERVERS] = "servers and their disks",
    [GROUP_S3] = "S3",
    [GROUP_DISKS] = "virtual disks",
    [GROUP_FILE_SYSTEMS] = "file systems",
    [GROUP_RECOVERY] = "backup and recovery",
    [GROUP_BENCHMARKS] = "benchmarks",
    [GROUP_SETUP] = "setup and help",
};

static void print_summary(FILE *out, const char *name, const char *summary)
{
    fprintf(out, "  %-18s %s\n", name, summary);
}

void help_overview(FILE *out)
{
    fprintf(out, "dfs %s: a distributed store for objects, file systems and disks\n\n", DFS_VERSION);
    fputs("usage: dfs COMMAND [OPTION ...] [ARGUMENT ...]\n", out);
    for (size_t h = 0; h < ARRAY_LEN(headings); h++) {
        fprintf(out, "\n%s:\n", headings[h]);
        for (int i = 0; i < CMD_COUNT; i++)
            if (command_table[i].group == h)
                print_summary(out, command_table[i].name, command_table[i].summary);
    }
    print_summary(out, "version", "print the version");
    print_summary(out, "help", "print this list; `dfs help COMMAND` describes one command");
    fprintf(out, "\nto run a cluster on this machine and benchmark it:\n  dfs server -dir ./data\n"
                 "  dfs benchmark -server 127.0.0.1:9333 -n 10000\n");
}

static void print_subcommands(FILE *out, const char *word)
{
    size_t n = strlen(word);

    fputs("\ncommands, each with its own -h:\n", out);
    for (int i = 0; i < CMD_COUNT; i++)
        if (strncmp(command_table[i].name, word, n) == 0 && command_table[i].name[n] == ' ')
            print_summary(out, command_table[i].name, command_table[i].summary);
}

bool help_group(FILE *out, const char *word)
{
    if (!command_is_group(word))
        return false;
    fprintf(out, "usage: dfs %s COMMAND [OPTION ...] [ARGUMENT ...]\n", word);
    print_subcommands(out, word);
    return true;
}

static void print_default(FILE *out, const struct option *o)
{
    if (o->dflt != NULL && o->dflt[0] != '\0')
        fprintf(out, " (default %s)", o->dflt);
    if (o->min != 0 || o->max != 0)
        fprintf(out, " [%.15g..%.15g]", o->min, o->max);
}

void help_command(FILE *out, enum command_id cmd)
{
    const struct command *c = &command_table[cmd];

    fprintf(out, "usage: dfs %s [OPTION ...]%s%s\n%s\n\nfor example:\n  %s\n", c->name,
            c->args != NULL ? " " : "", c->args != NULL ? c->args : "", c->summary, c->example);
    if (command_is_group(c->name))
        print_subcommands(out, c->name);
    fputs("\noptions:\n", out);
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        char name[96], type[96];

        if (!option_is_shown(o, cmd))
            continue;
        option_spelling(o, cmd, name, sizeof name);
        option_type_text(o, type, sizeof type);
        fprintf(out, "  -%s%s%s\n        %s", name, type[0] != '\0' ? " " : "", type, o->help);
        print_default(out, o);
        fputc('\n', out);
    }
}

/* A text for mdoc: what begins a line with '.' or '\'' would be a request. */
static void print_roff(FILE *out, const char *text)
{
    if (text[0] == '.' || text[0] == '\'')
        fputs("\\&", out);
    for (const char *p = text; *p != '\0'; p++) {
        if (*p == '\\')
            fputs("\\e", out);
        else if (*p == ' ' && p > text && p[-1] == '.' && isupper((unsigned char)p[1]))
            fputc('\n', out); /* mdoc starts each sentence on a new line */
        else if (*p == '-')
            fputs("\\-", out);
        else
            fputc(*p, out);
    }
}

void help_man(FILE *out, enum command_id cmd)
{
    fputs(".Bl -tag -width indent\n", out);
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        char name[96], type[96];

        if (!option_is_shown(o, cmd))
            continue;
        option_spelling(o, cmd, name, sizeof name);
        option_type_text(o, type, sizeof type);
        fprintf(out, ".It Fl %s", name);
        if (type[0] != '\0')
            fprintf(out, " Ar %s", type);
        fputc('\n', out);
        print_roff(out, o->help);
        print_default(out, o);
        fputc('\n', out);
    }
    fputs(".El\n", out);
}

static void ini_section(FILE *out, const char *title, enum command_id cmd, option_scope want, option_scope avoid)
{
    fprintf(out, "\n[%s]\n", title);
    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        char type[96];

        if (!option_is_shown(o, cmd) || (o->scope & want) == 0 || (o->scope & avoid) != 0 || strcmp(o->name, "conf") == 0 ||
            strcmp(o->name, "options") == 0 || strcmp(o->name, "service") == 0)
            continue;
        option_type_text(o, type, sizeof type);
        fprintf(out, "; %s%s%s%s\n;%s =%s%s\n", o->help, type[0] != '\0' ? " (" : "", type, type[0] != '\0' ? ")" : "",
                o->name, o->dflt != NULL && o->dflt[0] != '\0' ? " " : "", o->dflt != NULL ? o->dflt : "");
    }
}

void help_ini(FILE *out)
{
    fputs("; dfs.ini: options of the dfs daemons. The command line takes precedence over this file.\n"
          "; dfs reads ./dfs.ini or /etc/dfs/dfs.ini, unless -conf names another file.\n"
          "; For three nodes, set ip in [common], and peers, key, dir and defaultReplication in [master]; see dfs.ini(5).\n"
          "; That page also describes the [security] section, for keys and certificates.\n"
          "; `dfs config check` lists errors, and shows which changes need a reload and which need a restart.\n",
          out);
    ini_section(out, "common", CMD_SERVER, SHARED, 0);
    ini_section(out, "master", CMD_MASTER, IN(MASTER), SHARED);
    ini_section(out, "volume", CMD_VOLUME, IN(VOLUME), SHARED);
    ini_section(out, "nbd", CMD_NBD, IN(NBD), SHARED);
    ini_section(out, "s3", CMD_S3, IN(S3), SHARED);
    ini_section(out, "fs", CMD_FS, IN(FS), SHARED);
}

static void offer(FILE *out, const char *begun, const char *word, size_t n)
{
    if (strlen(begun) <= n && strncmp(word, begun, strlen(begun)) == 0)
        fprintf(out, "%.*s\n", (int)n, word);
}

/* The words of a usage such as "status | remove MASTER", or of choices, but not those in capitals. */
static void offer_each(FILE *out, const char *begun, const char *words)
{
    for (const char *p = words; p != NULL && *p != '\0'; p += strspn(p, " |[]")) {
        size_t n = strcspn(p, " |[]");

        if (islower((unsigned char)*p) || isdigit((unsigned char)*p))
            offer(out, begun, p, n);
        p += n;
    }
}

/* first: NULL for the first word of each command; else the second of those that begin so. */
static void offer_commands(FILE *out, const char *begun, const char *first)
{
    for (int i = 0; i < CMD_COUNT; i++) {
        const char *name = command_table[i].name;
        size_t n = strcspn(name, " ");

        if (first == NULL)
            offer(out, begun, name, n);
        else if (strlen(first) == n && strncmp(name, first, n) == 0)
            offer_each(out, begun, name + n);
    }
    if (first == NULL)
        offer_each(out, begun, "help version");
}

static void offer_options(FILE *out, const char *begun, enum command_id cmd, const char *before)
{
    const char *words = command_table[cmd].args;
    char name[OPTION_NAME_MAX + 2] = "-";

    for (const struct option *o = option_table; o < option_table + option_count; o++) {
        if (!option_is_shown(o, cmd))
            continue;
        option_spelling(o, cmd, name + 1, sizeof name - 1);
        if (begun[0] == '-')
            offer(out, begun, name, strlen(name));
        else if (o->type != OPTION_BOOL && strcmp(before, name) == 0)
            words = o->choices;
    }
    offer_each(out, begun, words);
}

void help_complete(FILE *out, int argc, char **argv)
{
    int words, cmd;

    if (argc > 1 && strcmp(argv[0], "help") == 0) {
        argc--;
        argv++;
    }
    if (argc == 1 || argc == 2)
        offer_commands(out, argv[argc - 1], argc == 2 ? argv[0] : NULL);
    cmd = command_find(argc - 1, argv, &words);
    if (cmd >= 0)
        offer_options(out, argv[argc - 1], (enum command_id)cmd, argv[argc - 2]);
}
