// The app's first release after the upgrade. It fixes a bug, and hosts one more type.
import { bugs, unhosted } from './app.js'

export * from './app.js'
export { default } from './app.js'

bugs.areFixed = true

export const { Archive } = unhosted
