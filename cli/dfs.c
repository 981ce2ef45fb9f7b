/* main: finds the command, reads its options, runs it. */
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/survey.h"
#include "cli/commands.h"
#include "cli/config_check.h"
#include "cli/help.h"
#include "cli/machine/key_agent.h"
#include "cli/machine/machine_start.h"
#include "cli/mount/mount_command.h"
#include "cli/mount/mount_helper.h"
#include "cli/mount/umount_command.h"
#include "cli/restore/restore_command.h"
#include "cli/version.h"
#include "conf/config.h"
#include "conf/config_error.h"
#include "conf/find_masters.h"
#include "conf/option.h"
#include "conf/option_sources.h"
#include "conf/own_address.h"
#include "conf/seaweedfs_options.h"
#include "conf/security.h"
#include "conf/security/security_watch.h"
#include "conf/settings_file.h"
#include "needle/check.h"
#include "net/health/advice.h"
#include "net/site.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"
#include "volume/read/image_worker.h"

#define EXIT_USAGE 2

/* Returns the volume server that the command calls instead of a master, or NULL.  That server can tell where the key is. */
static const char *called_server(enum command_id cmd, int argc, char **argv)
{
    if (cmd == CMD_CLUSTER && argc > 1 && (strcmp(argv[0], "scrub") == 0 || strcmp(argv[0], "clear-disk") == 0))
        return argv[1];
    return (cmd == CMD_DISK_CLEAR || cmd == CMD_DISK_REPLACE) && argc > 0 ? argv[0] : NULL;
}

static int read_settings(struct config *c, enum command_id cmd, int argc, char **argv, int *rest)
{
    int rc = option_sources_read(c, cmd, argc, argv, rest);

    if (rc == 0 && command_is_daemon(cmd))
        rc = machine_find_masters(c);
    if (rc == 0 && command_is_daemon(cmd) && cmd != CMD_NBD && !own_address_wait(c, cmd))
        exit(0);
    if (rc == 0)
        rc = config_finish(c, cmd);
    if (rc == 0 && cmd == CMD_RESTORE && !restore_calls_cluster(c, argc - *rest))
        return 0; /* the settings may name keys that were lost with the cluster */
    if (rc == 0 && command_needs_only_mounts(c, cmd, argc - *rest, argv + *rest))
        return 0; /* a user may not be able to read the settings */
    if (rc == 0)
        rc = find_masters(c, cmd);
    if (rc == 0 && cmd == CMD_MOUNT)
        rc = mount_command_take_masters(c, argc - *rest, argv + *rest);
    if (rc == 0)
        site_set(c->common.data_center);
    if (rc == 0 && c->common.security_file[0] != '\0')
        advice_set_security_file(c->common.security_file);
    if (rc == 0)
        rc = security_start(c, command_for_security(cmd, argc - *rest, argv + *rest));
    if (rc == 0)
        rc = security_check_https(c, cmd);
    return rc != 0 ? rc : machine_start_command(c, cmd, called_server(cmd, argc - *rest, argv + *rest));
}

static int command_main(enum command_id cmd, int argc, char **argv)
{
    struct config c;
    int rest = 0, rc;

    if (config_init(&c) != 0)
        return 1;
    rc = cmd == CMD_CONFIG ? config_check(&c, argc, argv) : read_settings(&c, cmd, argc, argv, &rest);
    sodium_stackzero(SETTINGS_STACK_BYTES); /* keys have passed through it */
    if (rc > 0) {
        help_command(stdout, cmd);
        rc = 0;
    } else if (rc < 0) {
        rc = EXIT_USAGE;
    } else if (cmd != CMD_MOUNT && cmd != CMD_NBD_ATTACH && /* those fork first */
               (security_watch_start() != 0 || key_agent_start() != 0)) {
        fprintf(stderr, "dfs: cannot start the thread that reloads certificates and keys\n");
        rc = 1;
    } else {
        rc = command_run(&c, cmd, argc - rest, argv + rest);
        if (rc == 1 && (command_scope(cmd) & IN_ADMIN) == 0) /* those say it in their own error */
            survey_explain_failure(command_table[cmd].name, &c.tool);
    }
    config_release(&c);
    return rc;
}

/* of: the command that this would be a mode of, or "". */
static int no_command(const char *of, const char *name)
{
    const char *near = command_nearest(of, name);

    if (strcmp(name, "disk add") == 0)
        config_error(NULL, NULL, "unknown command '%s'; add the directory to `dir` in dfs.ini, and reload the server", name);
    else if (strcmp(name, "ec decode") == 0)
        config_error(NULL, NULL, "unknown command '%s'; `dfs ec policy -code none` decodes the volumes of a collection", name);
    else if (strcmp(name, "ec rebuild") == 0)
        config_error(NULL, NULL, "unknown command '%s'; shards are rebuilt automatically, or by `dfs cluster repair -now`", name);
    else if (near != NULL)
        config_error(NULL, NULL, "unknown command '%.100s'; did you mean %s?", name, near);
    else
        config_error(NULL, NULL, "unknown command '%.100s'; `dfs help -all` lists the commands", name);
    return EXIT_USAGE;
}

static bool is_help(const char *word)
{
    return strcmp(word, "help") == 0 || strcmp(word, "-h") == 0 || strcmp(word, "-help") == 0 || strcmp(word, "--help") == 0;
}

/* For words that name no command.  The first may still begin several commands, as `journal` does. */
static int no_command_or_group(int argc, char **argv, bool wants_help)
{
    char both[OPTION_NAME_MAX + 1];

    wants_help |= argc > 1 && is_help(argv[1]);
    if (!wants_help && argc > 1 && argv[1][0] != '-') {
        snprintf(both, sizeof both, "%s %s", argv[0], argv[1]);
        if (command_is_group(argv[0]) || (command_nearest("", argv[0]) == NULL && command_nearest("", both) != NULL))
            return no_command("", both);
    }
    if (help_group(wants_help ? stdout : stderr, argv[0]))
        return wants_help ? 0 : EXIT_USAGE;
    return no_command("", argv[0]);
}

/* Whether the command's usage has this word among its arguments, as `dfs s3 key` has `import`. */
static bool names_argument(enum command_id cmd, const char *word)
{
    struct bytes usage = bytes_str(command_table[cmd].args);

    for (struct bytes argument; bytes_split(&usage, ' ', &argument);) {
        char verb[OPTION_NAME_MAX + 1];

        snprintf(verb, sizeof verb, "%.*s", (int)argument.n, argument.p);
        if (command_is_verb(word, verb))
            return true;
    }
    return false;
}

static int help_main(int argc, char **argv)
{
    int words, skip = argc > 0 && argv[0][0] == '-' ? 1 : 0;
    int cmd = command_find(argc - skip, argv + skip, &words);

    /* `help` and `version` have no page of their own: the overview says all there is. */
    if (argc == 0 || strcmp(argv[0], "help") == 0 || strcmp(argv[0], "version") == 0 || strcmp(argv[0], "-h") == 0 ||
        strcmp(argv[0], "--help") == 0) {
        help_overview(stdout, false);
        return 0;
    }
    if (argc == 1 && (strcmp(argv[0], "-all") == 0 || strcmp(argv[0], "--all") == 0)) {
        help_overview(stdout, true);
        return 0;
    }
    if (strcmp(argv[0], "-complete") == 0) {
        help_complete(stdout, argc - 1, argv + 1);
        return 0;
    }
    if (strcmp(argv[0], "-ini") == 0) {
        help_ini(stdout);
        return 0;
    }
    if (cmd < 0)
        return no_command_or_group(1, &argv[skip < argc ? skip : argc - 1], true);
    if (words < argc - skip && !names_argument((enum command_id)cmd, argv[skip + words]))
        return no_command(command_table[cmd].name, argv[skip + words]);
    if (strcmp(argv[0], "-man") == 0)
        help_man(stdout, (enum command_id)cmd);
    else
        help_command(stdout, (enum command_id)cmd);
    return 0;
}

/* Files, sockets and pipes that are opened later must not get the numbers of standard files that the caller has closed: what is
 * printed would go into them.  Opened for the wrong direction, so that using one still fails. */
static void reserve_standard_files(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) == -1 && errno == EBADF && open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) == -1)
            exit(1);
}

/* Output that could not be written is an error, also for a caller that looks at the exit status alone. */
static int after_output(int status)
{
    bool lost = ferror(stdout) != 0 || json_print_has_failed();

    errno = 0;
    lost |= fflush(stdout) != 0;
    if (!lost || status != 0)
        return status;
    fprintf(stderr, "dfs: cannot write all of the output%s%s\n", errno != 0 ? ": " : "", errno != 0 ? strerror(errno) : "");
    return 1;
}

static int run(int argc, char **argv)
{
    struct global_options global;
    int i = 1 + global_options_parse(argc - 1, argv + 1, &global), cmd, words;

    if (i < 1)
        return EXIT_USAGE;
    settings_file_set_directory(global.config_dir);
    advice_set_config_dir(global.config_dir);
    if (i >= argc) {
        help_overview(stderr, false);
        return EXIT_USAGE;
    }
    if (strcmp(argv[i], "help") == 0 || strcmp(argv[i], "-h") == 0 || strcmp(argv[i], "--help") == 0)
        return help_main(argc - i - 1, argv + i + 1);
    if (strcmp(argv[i], "version") == 0 || strcmp(argv[i], "-version") == 0 || strcmp(argv[i], "--version") == 0) {
        printf("version %s commit %s\n", version_text(), version_commit);
        return 0;
    }
    if (strcmp(argv[i], IMAGE_WORKER_COMMAND) == 0)
        return image_worker_main(argc - i - 1, argv + i + 1);
    cmd = command_find(argc - i, argv + i, &words);
    if (cmd < 0)
        return no_command_or_group(argc - i, argv + i, false);
    if (global.ignored[0] != '\0' && (cmd == CMD_SERVER || cmd == CMD_MASTER || cmd == CMD_VOLUME))
        config_error(NULL, NULL, "SeaweedFS's logging options are ignored (%s): see -logFile and -logLevel", global.ignored);
    return command_main((enum command_id)cmd, argc - i - words, argv + i + words);
}

static void exit_on_signal(int number)
{
    _exit(128 + number);
}

/* The kernel discards the signals that PID 1 does not handle, so a command in a container could not be interrupted.  A daemon takes
 * them over once it has something to stop. */
static void let_init_be_interrupted(void)
{
    if (getpid() != 1)
        return;
    signal(SIGTERM, exit_on_signal);
    signal(SIGINT, exit_on_signal);
}

int main(int argc, char **argv)
{
    let_init_be_interrupted();
    reserve_standard_files();
    setlinebuf(stderr); /* a message that is built in pieces still goes out in one write */
    signal(SIGCHLD, SIG_DFL); /* if it is inherited as ignored, waitpid() loses the exit status of children */
    if (argc > 0 && umount_helper_is_named(argv[0]))
        return umount_helper_run(argc, argv);
    return after_output(argc > 0 && mount_helper_is_named(argv[0]) ? mount_helper_run(argc, argv, run) : run(argc, argv));
}
