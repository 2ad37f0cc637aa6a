// Config prints the settings under app/config/, and then every change to them.
package main

import (
	"context"
	"fmt"
	"log"
	"maps"
	"slices"

	"holdfast/examples/recipes/internal/recipe"
)

func main() {
	client, err := recipe.Connect()
	if err != nil {
		log.Fatal(err)
	}
	var previous recipe.Snapshot
	log.Fatal(recipe.Mirror(context.Background(), client, "app/config/", func(settings recipe.Snapshot) {
		for _, key := range slices.Sorted(maps.Keys(settings)) {
			if old := previous[key]; old == nil || old.ModRevision != settings[key].ModRevision {
				fmt.Printf("%s=%s\n", key, settings[key].Value)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(previous)) {
			if settings[key] == nil {
				fmt.Println(key, "deleted")
			}
		}
		previous = settings
	}))
}
