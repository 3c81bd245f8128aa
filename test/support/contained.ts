import { spawnSync } from 'node:child_process'

/** Prefix that runs a command as process 1 of its own pid namespace, as in a container. */
export const contained = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'] as const

/** `unshare` needs root. */
export const canContain = spawnSync(contained[0], [...contained.slice(1), 'true']).status === 0
