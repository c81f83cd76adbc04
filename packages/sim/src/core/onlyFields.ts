/** `T`, if it has only the listed fields. Adding a field to `T` then causes a compile error until it is handled. */
export type OnlyFields<T, Known extends keyof T> = T & Record<Exclude<keyof T, Known>, never>;
