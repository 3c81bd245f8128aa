import { defineApp, fn } from 'holdfast/app'

export const double = fn('double', (_, n: number) => 2 * n)

/** One host, like the self-managed app that it is compared with. */
export default defineApp({ maxHosts: 1, idleTimeout: Number(process.env.IDLE_MS ?? 1_000) })
