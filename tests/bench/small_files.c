/* `small_files OPERATION FILES DIRECTORY...` runs one process in each directory, which applies the operation to so many files, and
 * prints the operations a second of all of them.  The names are scattered, so that a sorted index gains nothing from their order.
 * They depend on FILES and on the position of the directory in the command line, so several paths may lead to one directory. */
#include <dirent.h>
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static char content[4096];

static bool create_empty(const char *name)
{
    int fd = open(name, O_WRONLY | O_CREAT | O_EXCL, 0644);

    return fd != -1 && close(fd) == 0;
}

static bool write_and_flush(const char *name)
{
    int fd = open(name, O_WRONLY | O_CREAT | O_EXCL, 0644);

    return fd != -1 && write(fd, content, sizeof content) == sizeof content && fsync(fd) == 0 && close(fd) == 0;
}

static bool read_whole(const char *name)
{
    int fd = open(name, O_RDONLY);

    return fd != -1 && read(fd, content, sizeof content) == sizeof content && close(fd) == 0;
}

static bool get_attributes(const char *name)
{
    struct stat st;

    return stat(name, &st) == 0;
}

static bool remove_name(const char *name)
{
    return unlink(name) == 0;
}

static bool list_next(const char *)
{
    static DIR *directory;

    return (directory != NULL || (directory = opendir(".")) != NULL) && readdir(directory) != NULL;
}

static const struct operation {
    const char *name;
    bool (*run)(const char *name);
} operations[] = {{"create", create_empty}, {"write", write_and_flush}, {"read", read_whole}, {"stat", get_attributes},
                  {"unlink", remove_name},  {"list", list_next},        {NULL, NULL}};

static _Noreturn void run_in(const char *directory, const struct operation *op, uint64_t files, uint64_t first)
{
    char name[32];

    if (chdir(directory) != 0)
        err(1, "%s", directory);
    for (uint64_t i = 0; i < files; i++) {
        snprintf(name, sizeof name, "%016" PRIx64, (first + i) * UINT64_C(0x9e3779b97f4a7c15));
        if (!op->run(name))
            err(1, "%s of %s/%s", op->name, directory, name);
    }
    exit(0);
}

static double now_s(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

int main(int argc, char **argv)
{
    const struct operation *op = operations;

    while (argc > 3 && op->name != NULL && strcmp(op->name, argv[1]) != 0)
        op++;
    if (argc <= 3 || op->name == NULL)
        errx(2, "usage: small_files create|write|read|stat|unlink|list FILES DIRECTORY...");
    uint64_t files = strtoull(argv[2], NULL, 10);
    double start_s = now_s();
    bool has_failed = false;

    memset(content, 'x', sizeof content);
    for (int i = 3; i < argc; i++) {
        pid_t child = fork();

        if (child == 0)
            run_in(argv[i], op, files, (files << 32) + files * (unsigned)i);
        has_failed |= child == -1;
    }
    for (int status; wait(&status) != -1;)
        has_failed |= status != 0;
    printf("%f\n", (double)files * (argc - 3) / (now_s() - start_s));
    return has_failed;
}
