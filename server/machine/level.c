#include "server/machine/level.h"

uint32_t machine_level_max(void)
{
    return MACHINE_LEVEL_OFFERS;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    (void)command; /* all commands date from the first release */
    return 1;
}
