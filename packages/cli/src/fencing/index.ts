/** Lets an external resource reject a client that has lost its lease. */
export * from "@quorate/client/fencing";
