// The app as the previous release runs it. This file must keep to that release's API.
import { defineApp } from 'holdfast/app'
import { settings } from './definitions.js'

export * from './definitions.js'

export default defineApp(settings)
