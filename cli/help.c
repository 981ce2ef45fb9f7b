/* Help in its five forms. */
#include "cli/help.h"

#include <ctype.h>
#include <string.h>

#include "cli/version.h"
#include "needle/check.h"
#include "net/text/ascii.h"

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

/* What `dfs help` lists without -all. */
static const bool is_everyday[CMD_COUNT] = {
    [CMD_SERVER] = true,     [CMD_STATUS] = true,     [CMD_TOP] = true,          [CMD_NODE_LS] = true,   [CMD_LS] = true,
    [CMD_PUT] = true,        [CMD_GET] = true,        [CMD_RM] = true,           [CMD_UNDO] = true,      [CMD_OK_TO_STOP] = true,
    [CMD_S3_KEY] = true,     [CMD_S3_ALLOW] = true,   [CMD_S3_BUCKET] = true,    [CMD_NBD_CREATE] = true, [CMD_NBD_LS] = true,
    [CMD_NBD_ATTACH] = true, [CMD_NBD_DETACH] = true, [CMD_FS_CREATE] = true, [CMD_FS_LS] = true,
    [CMD_MOUNT] = true,      [CMD_UMOUNT] = true,     [CMD_BACKUP] = true,       [CMD_RESTORE] = true,   [CMD_BENCHMARK] = true,
    [CMD_DU] = true,         [CMD_INIT] = true,       [CMD_JOIN] = true,
};

/* The options that the help of a command shows first, if it has many.  Any other command begins with all but the general ones. */
static const char *const usual_options[CMD_COUNT] = {
    [CMD_SERVER] = ("dir ip whiteList conf nbd s3 fs master.port master.peers master.volumeSizeLimitMB master.volumePreallocate "
                    "master.defaultReplication volume.port volume.journalDir"),
    [CMD_MASTER] = "ip whiteList conf port dir peers volumeSizeLimitMB volumePreallocate defaultReplication",
    [CMD_VOLUME] = "dir ip dataCenter rack whiteList conf port master max disk journalDir",
    [CMD_NBD] = "conf master listen unix dir keysOnly",
    [CMD_S3] = "ip conf master port dir domain cert.file key.file provision",
    [CMD_FS] = "ip conf master dir provision",
    [CMD_BENCHMARK] = "server c n size write read collection replication",
    [CMD_OBJECTS] = "master t b no-cleanup run-name replication",
    [CMD_MIX] = "master t sizes mix rate runtime",
    [CMD_RECORDS] = "master rw bs numjobs size runtime",
    [CMD_BENCHMARK_S3] = "t endpoint bucket size n runtime",
    [CMD_BACKUP] = "master verify keep every list",
    [CMD_RESTORE] = "master dryRun at list collection to dir mdir",
};
static const char general_options[] = "security strictSecurity options master timeout";

static void print_summary(FILE *out, const char *name, const char *summary)
{
    fprintf(out, "  %-18s %s\n", name, summary);
}

static void print_commands(FILE *out, enum command_group group, bool all)
{
    bool has_heading = false;

    for (int i = 0; i < CMD_COUNT; i++) {
        if (command_table[i].group != group || !(all || is_everyday[i]))
            continue;
        if (!has_heading)
            fprintf(out, "\n%s:\n", headings[group]);
        has_heading = true;
        print_summary(out, command_table[i].name, command_table[i].summary);
    }
}

void help_overview(FILE *out, bool all)
{
    fprintf(out, "dfs %s: a distributed store for objects, file systems and disks\n\n", DFS_VERSION);
    fputs("usage: dfs COMMAND [OPTION ...] [ARGUMENT ...]\n", out);
    for (size_t group = 0; group < ARRAY_LEN(headings); group++)
        print_commands(out, (enum command_group)group, all);
    if (all) {
        print_summary(out, "version", "print the version");
        print_summary(out, "help", "list the everyday commands, or all with -all");
    }
    fputs("\nto run a cluster on this machine and benchmark it:\n  dfs server -dir ./data\n"
          "  dfs benchmark -server 127.0.0.1:9333 -n 10000\n\n",
          out);
    fprintf(out, "`dfs help COMMAND` describes one command%s.\n", all ? "" : ", and `dfs help -all` lists them all");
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

static bool has_word(const char *words, const char *word)
{
    for (struct bytes rest = bytes_str(words), one; bytes_split(&rest, ' ', &one);)
        if (bytes_eq(one, bytes_str(word)))
            return true;
    return false;
}

static bool is_usual(enum command_id cmd, const char *name)
{
    return usual_options[cmd] != NULL ? has_word(usual_options[cmd], name) : !has_word(general_options, name);
}

/* Prints the usual options, or the others.  Returns whether there were any. */
static bool print_options(FILE *out, enum command_id cmd, const char *heading, bool usual)
{
    bool has_heading = false;

    for (size_t i = 0; i < option_count; i++) {
        const struct option *o = &option_table[i];
        char name[96], type[96];

        if (!option_is_shown(o, cmd))
            continue;
        option_spelling(o, cmd, name, sizeof name);
        if (is_usual(cmd, name) != usual)
            continue;
        if (!has_heading)
            fprintf(out, "\n%s:\n", heading);
        has_heading = true;
        option_type_text(o, type, sizeof type);
        fprintf(out, "  -%s%s%s\n        %s", name, type[0] != '\0' ? " " : "", type, o->help);
        print_default(out, o);
        fputc('\n', out);
    }
    return has_heading;
}

void help_command(FILE *out, enum command_id cmd)
{
    const struct command *c = &command_table[cmd];

    fprintf(out, "usage: dfs %s [OPTION ...]%s%s\n%s\n\nfor example:\n  %s\n", c->name,
            c->args != NULL ? " " : "", c->args != NULL ? c->args : "", c->summary, c->example);
    if (command_is_group(c->name))
        print_subcommands(out, c->name);
    bool has_usual = print_options(out, cmd, "options", true);

    print_options(out, cmd, has_usual ? "further options" : "options", false);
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
          "; For three nodes, set ip in [common], and peers, key and dir in [master]; see dfs.ini(5).\n"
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
        if (argc == 2 && argv[1][0] == '-')
            offer(out, argv[1], "-all", strlen("-all"));
        argc--;
        argv++;
    }
    if (argc == 1 || argc == 2)
        offer_commands(out, argv[argc - 1], argc == 2 ? argv[0] : NULL);
    cmd = command_find(argc - 1, argv, &words);
    if (cmd >= 0)
        offer_options(out, argv[argc - 1], (enum command_id)cmd, argv[argc - 2]);
}
