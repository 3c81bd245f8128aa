/** True in `npm test -- full`, where tests try every seed and byte position, and run each property 1,000 times. */
export const isFullVolume = process.env.HOLDFAST_TIER === 'full'
