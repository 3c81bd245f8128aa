/** The seeds of every full build; chosen to take less than a minute on two cores. */
export const entitySeeds: readonly number[] = Array.from({ length: 80 }, (_, at) => 1 + at)

export const ENTITY_WORKER = new URL('./worker.js', import.meta.url)
