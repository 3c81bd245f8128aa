export const EXIT_SUCCESS = 0
export const EXIT_NOT_FOUND = 1
export const EXIT_USAGE = 2
export const EXIT_UNAVAILABLE = 3
