/* Finds a command by its words, and for a word that names none the command that was probably meant. */
#include <ctype.h>
#include <limits.h>
#include <stdint.h>
#include <string.h>

#include "conf/option.h"
#include "needle/check.h"

#define ABBREVIATION_MIN 4u

unsigned name_distance(const char *a, const char *b)
{
    unsigned row[OPTION_NAME_MAX + 1];
    size_t na = strlen(a), nb = strlen(b);

    if (na > OPTION_NAME_MAX || nb > OPTION_NAME_MAX)
        return UINT_MAX;
    for (size_t j = 0; j <= nb; j++)
        row[j] = (unsigned)j;
    for (size_t i = 1; i <= na; i++) {
        unsigned diagonal = row[0];

        row[0] = (unsigned)i;
        for (size_t j = 1; j <= nb; j++) {
            unsigned best = diagonal + (tolower((unsigned char)a[i - 1]) != tolower((unsigned char)b[j - 1]));

            diagonal = row[j];
            if (row[j] + 1 < best)
                best = row[j] + 1;
            if (row[j - 1] + 1 < best)
                best = row[j - 1] + 1;
            row[j] = best;
        }
    }
    return row[nb];
}

static const char *shortest_synonym(const char *verb)
{
    static const struct {
        const char *verb, *shortest;
    } synonyms[] = {{"list", "ls"}, {"remove", "rm"}, {"delete", "rm"}, {"create", "new"}};

    for (size_t i = 0; i < ARRAY_LEN(synonyms); i++)
        if (strcmp(verb, synonyms[i].verb) == 0)
            return synonyms[i].shortest;
    return verb;
}

bool command_is_verb(const char *word, const char *verb)
{
    return strcmp(shortest_synonym(word), shortest_synonym(verb)) == 0;
}

/* The words of a name behind those of `of`; NULL when it does not begin with them. */
static const char *behind(const char *name, const char *of)
{
    size_t n = strlen(of);

    if (n == 0)
        return name;
    return strncmp(name, of, n) == 0 && name[n] == ' ' ? name + n + 1 : NULL;
}

static int find_subcommand(const char *of, const char *word)
{
    int synonym = -1;

    for (int i = 0; i < CMD_COUNT; i++) {
        const char *name = behind(command_table[i].name, of);

        if (name == NULL || strchr(name, ' ') != NULL)
            continue;
        if (strcmp(word, name) == 0) /* `dfs delete` is not quite `dfs rm` */
            return i;
        if (synonym < 0 && command_is_verb(word, name))
            synonym = i;
    }
    return synonym;
}

int command_find(int argc, char *const *argv, int *words)
{
    int found = -1;

    if (argc > 1 && command_is_group(argv[0]))
        found = find_subcommand(argv[0], argv[1]);
    if (found >= 0) {
        *words = 2;
        return found;
    }
    if (argc > 0)
        found = find_subcommand("", argv[0]);
    *words = found >= 0 ? 1 : 0;
    return found;
}

bool command_is_group(const char *word)
{
    for (int i = 0; word[0] != '\0' && i < CMD_COUNT; i++)
        if (behind(command_table[i].name, word) != NULL)
            return true;
    return false;
}

/* Returns the command that is most like the word, or -1.  Among equally near ones a harmless one wins. */
static int find_nearest(const char *of, const char *word)
{
    unsigned best = 2 + (unsigned)(strnlen(word, OPTION_NAME_MAX) / 3);
    int near = -1;

    for (int i = 0; i < CMD_COUNT; i++) {
        const char *name = behind(command_table[i].name, of);
        unsigned d = name != NULL ? name_distance(word, name) : UINT_MAX;

        if (name != NULL && command_is_verb(word, name))
            return i;
        if (name != NULL && strlen(word) >= ABBREVIATION_MIN && strncmp(name, word, strlen(word)) == 0)
            d = d > 0;
        if (name == NULL || d > best || d >= strlen(name))
            continue;
        if (near < 0 || d < best || (command_table[near].is_destructive && !command_table[i].is_destructive))
            near = i;
        best = d;
    }
    return near;
}

const char *command_nearest(const char *of, const char *word)
{
    /* `dfs disk` manages data directories.  Its unknown verbs are probably meant for virtual disks. */
    const char *disk_verb = of[0] == '\0' ? behind(word, "disk") : NULL;
    int near = disk_verb != NULL ? find_subcommand("nbd", disk_verb) : -1;

    if (near < 0)
        near = find_nearest(of, word);
    if (near < 0 || (command_table[near].is_destructive && !command_is_verb(word, behind(command_table[near].name, of))))
        return NULL;
    return command_table[near].name;
}
