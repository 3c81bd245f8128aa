import { fn } from 'holdfast/app'

export const square = fn('square', { isolated: true, shards: 2 }, (_, n: number) => n * n)
