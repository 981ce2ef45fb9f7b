/* See mistakes.h. */
#include "volume/engine/mistakes.h"

enum mistake mistake_for_tests;
