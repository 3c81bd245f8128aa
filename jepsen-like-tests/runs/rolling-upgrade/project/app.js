// What is deployed.
import { defineApp } from 'holdfast/app'
import { httpOptions } from './definitions.js'

export * from './definitions.js'

export default defineApp({ ...httpOptions, minHosts: 2, maxHosts: 2 })
