/**
 * Whether tests run at full volume, with all seeds, all bytes, and a thousand runs of each property. This takes minutes
 * instead of seconds.
 */
export const isComplete = process.env.HOLDFAST_CI === '1'
