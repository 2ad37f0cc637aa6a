#include "server/machine/level.h"

#include "server/keyspace/compressed.h"

uint32_t machine_level_max(void)
{
    return MACHINE_LEVEL_COMPRESSED;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    return command_is_compressed(command) ? MACHINE_LEVEL_COMPRESSED : 1;
}
